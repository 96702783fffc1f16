import Bytes
import LinuxHost

/// The peer URLs that `quorate move` has configured, until the member has entered them in the membership. Without this record, a member
/// never changes its entry, which an operator may have set on purpose.
public struct PendingMove: Sendable {
    private let path: String
    private let peerURLs: [String]

    /// A record for other URLs is ignored: an interrupted command may not have rewritten the configuration.
    public init(_ pki: PKIDirectory, peerURLs: [String]) { (path, self.peerURLs) = (pki.path + "/move.json", peerURLs.sorted()) }

    public var isRecorded: Bool { stored != nil }

    /// The new peer URLs of the members that move at the same time, by member ID.
    public var others: [String: [String]] {
        (stored?["others"]?.object ?? []).reduce(into: [:]) { $0[$1.name] = $1.value.array?.compactMap(\.string) }
    }

    public func record(others: [String: [String]]) throws {
        let fields: [JSON.Field] = others.sorted { $0.key < $1.key }.map { JSON.Field($0.key, .array($0.value.map(JSON.string))) }
        try PrivateFile.write(
            JSON(["peerURLs": .array(peerURLs.map(JSON.string)), "others": .object(fields)]).text() + "\n", to: path)
    }

    public func finish() throws { if isRecorded { try LinuxDisk().removeDurably(path) } }

    private var stored: JSON? {
        let json: JSON? = SmallFile.read(path).flatMap { try? JSON(parsing: $0) }
        return json?.texts(of: "peerURLs") == peerURLs ? json : nil
    }
}
