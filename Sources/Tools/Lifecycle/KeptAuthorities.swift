import Bytes
import Enrolment
import Glibc
import Host
import LinuxHost

/// Copies of a `pki-dir` whose CA keys may exist nowhere else. They are next to it, as `pki.left-TIME`, and no command deletes them.
struct KeptAuthorities {
    private static let fileLimit: Int = 64 << 20

    private let prefix: String

    init(of pki: PKIDirectory) { prefix = pki.path + ".left-" }

    var newest: PKIDirectory? { all.last }

    /// The newest last.
    var all: [PKIDirectory] {
        let parent = String(prefix[..<(prefix.lastIndex(of: "/") ?? prefix.startIndex)])
        let paths: [String] = ((try? LinuxDisk().list(parent)) ?? []).map { parent + "/" + $0 }.filter { $0.hasPrefix(prefix) }
        return paths.sorted().map(PKIDirectory.init).filter(\.issuesCertificates)
    }

    /// To be called before `source` is deleted. Does nothing if `successor` or the newest copy has the same CA keys.
    func keep(_ source: PKIDirectory, unlessIn successor: PKIDirectory? = nil) throws {
        guard source.issuesCertificates else { return }
        if let successor, Self.keys(of: successor) == Self.keys(of: source) { return }
        let last: PKIDirectory? = newest
        var target: String = prefix + CalendarTime(seconds: SystemClock.wallSeconds()).formatted("%Y%m%dT%H%M%SZ")
        if let last, Self.keys(of: last) == Self.keys(of: source) {
            target = last.path
        } else if let last, target <= last.path {
            // The clock was set back, and the names must still sort by age.
            target = last.path + "+"
        }
        try copy(source, to: target)
        Progress.note(
            "Kept the CA keys in \(target), because this may be their last copy. quorate init --from SOURCE uses them; "
                + "delete the directory if no cluster needs them.")
    }

    private static func keys(of pki: PKIDirectory) -> [[UInt8]?] {
        HostLayout.asOwner(of: pki.path) { PKIDirectory.Authority.allCases.map { SmallFile.read(pki.keyFile($0)) } }
    }

    /// Includes the operator's own files, such as a CRL. The client CA's key comes last, because it marks a complete copy.
    private func copy(_ source: PKIDirectory, to target: String) throws {
        let mark: String = source.keyFile(.client)
        let paths: [String] = try LinuxDisk().list(source.path).map { source.path + "/" + $0 }
        for path in paths.filter({ $0 != mark && $0 != source.memberKeyFile }) + [mark] {
            let bytes: [UInt8]
            do {
                bytes = try HostLayout.asOwner(of: source.path) {
                    try SmallFile.contents(path, limit: Self.fileLimit, waits: false)
                }
            } catch let error as DiskError where error.code == EISDIR { continue }
            try SmallFile.replace(
                target + path.dropFirst(source.path.count), with: bytes, permissions: 0o600, directoryPermissions: 0o700)
        }
    }
}
