import Glibc
import LinuxHost

/// The proxies that may follow a rotation. A long list has a file of its own, because `rotation.json` is read for every enrolment request, and
/// has to stay below 1 MiB for earlier releases, joining members and backups.
extension PKIDirectory {
    /// The rotation's ID, and then one fingerprint on each line.
    private var proxiesFile: String { path + "/rotation-proxies" }

    public func confirmedProxies(of rotation: Rotation) throws -> Set<String> {
        rotation.proxies.union(
            try longList(of: rotation).utf8.split(separator: UInt8(ascii: "\n")).dropFirst().compactMap { String($0) })
    }

    /// Every renewal searches megabytes, which glibc does fastest.
    public func confirms(proxy: String, in rotation: Rotation) throws -> Bool {
        try rotation.proxies.contains(proxy) || longList(of: rotation).withCString { strstr($0, "\n\(proxy)\n") != nil }
    }

    /// - Parameter rotation: with all of its confirmed proxies.
    func store(_ rotation: Rotation) throws {
        var short: Rotation = rotation
        let isLong: Bool = rotation.proxies.count > Rotation.mostInlineProxies
        if isLong { short.proxies = [] }
        let needsList: Bool = isLong && rotation.isUnderWay
        if needsList { try PrivateFile.write(([rotation.id] + rotation.proxies).joined(separator: "\n") + "\n", to: proxiesFile) }
        try short.write(to: rotationFile)
        if !needsList, PrivateFile.exists(proxiesFile) { try LinuxDisk().removeDurably(proxiesFile) }
    }

    private func longList(of rotation: Rotation) throws -> String {
        guard PrivateFile.exists(proxiesFile) else { return "" }
        let text: String = String(decoding: try SmallFile.contents(proxiesFile, limit: 64 * Rotation.mostProxies), as: UTF8.self)
        return text.hasPrefix(rotation.id + "\n") ? text : ""
    }
}
