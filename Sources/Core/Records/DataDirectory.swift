/// Where a member's files are, as etcd lays them out.
public struct DataDirectory: Sendable {
    public let path: String
    public let walPath: String
    public var memberPath: String { path + "/member" }
    public var snapshotPath: String { path + "/member/snap" }
    public var pageFilePath: String { path + "/member/snap/db" }
    /// Quorate's own: see `PageFileOrigin`.
    public var originPath: String { path + "/member/db-origin" }
    /// Quorate's own: exists after a mapped page could not be read, until a start has read the whole page file.
    public var readErrorPath: String { path + "/member/read-error" }

    /// `walPath`: `--wal-dir`, when it is given.
    public init(_ path: String, walPath: String? = nil) {
        self.path = path
        self.walPath = walPath ?? path + "/member/wal"
    }
}
