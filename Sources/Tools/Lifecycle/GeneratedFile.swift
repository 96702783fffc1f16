import Enrolment
import LinuxHost

/// A configuration file that `init` or `join` writes.
struct GeneratedFile {
    private static let header: String = "# Written by quorate init or join. You may edit it.\n"

    let path: String

    init(_ path: String) { self.path = path }

    /// Holds the file that this one replaced.
    var previousPath: String { path + ".previous" }
    var isGenerated: Bool { SmallFile.text(path)?.hasPrefix(Self.header) == true }

    /// It gets the owner and mode of the file that it replaces.
    /// - Parameter user: of the unit that reads it.
    func write(_ text: String, for user: String?) throws {
        let body: Substring = text.dropFirst(text.hasPrefix(Self.header.dropLast()) ? Self.header.count : 0)
        let bytes: [UInt8] = Array((Self.header + body).utf8)
        guard var access = try? FileAccess(of: previousPath) else {
            return try SmallFile.replace(path, with: bytes, permissions: 0o644)
        }
        if let user { access.allowReading(by: user) }
        try access.write(bytes, to: path)
    }

    func retire() throws { try LinuxDisk().renameDurably(path, to: previousPath) }

    func undo() throws {
        try PrivateFile.exists(previousPath)
            ? LinuxDisk().renameDurably(previousPath, to: path) : LinuxDisk().removeIfPresent(path)
    }
}
