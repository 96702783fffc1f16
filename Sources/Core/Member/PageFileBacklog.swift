/// How far the page file is behind the applied writes, which stay in memory until it has them.
enum PageFileBacklog {
    case normal
    /// Large proposals wait.
    case high
    /// Small proposals are slowed down too.
    case severe

    /// Bytes of values that are committed without waiting for the commit interval.
    static let groupBytes: Int = 4 << 20

    /// `bytes` wait for the running commit to end.
    init(bytes: Int) { self = bytes >= 32 << 20 ? .severe : bytes >= Self.groupBytes ? .high : .normal }
}
