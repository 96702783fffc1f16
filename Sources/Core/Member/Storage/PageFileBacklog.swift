/// How far the page file is behind the applied writes, which stay in memory until it has them.
enum PageFileBacklog {
    case normal
    /// Large proposals wait.
    case high
    /// Small proposals are slowed down too.
    case severe
    /// Compaction cannot keep up. Only clients without a backlog pass until the running commit ends.
    case outpaced

    /// Bytes of values that are committed without waiting for the commit interval.
    static let groupBytes: Int = 4 << 20

    /// `bytes` in so many `changes` wait for the running commit to end.
    init(bytes: Int, changes: Int = 0) {
        self = bytes >= 32 << 20 || changes >= 125_000 ? .severe : bytes >= Self.groupBytes ? .high : .normal
    }
}
