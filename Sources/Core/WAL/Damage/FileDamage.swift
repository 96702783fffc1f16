/// The first damage that was found in a WAL segment or a snapshot file.
public struct FileDamage: Equatable, Sendable {
    static let unreadable: String = "the disk cannot read it"

    public let path: String
    public let offset: Int
    public let reason: String

    public init(path: String, offset: Int, reason: String) {
        self.path = path
        self.offset = offset
        self.reason = reason
    }

    public var isInLog: Bool { path.hasSuffix(".wal") }
}
