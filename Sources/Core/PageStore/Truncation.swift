/// How a commit returns the unused end of the file to the file system.
public enum Truncation: Sendable {
    /// Only if that frees more than one growth step, so that a file does not shrink and grow in turn.
    case ifWorthwhile
    /// In small pieces, because a WAL sync queues behind the discard of each.
    case gradual(maximumBytes: Int)
    case complete
    case none
}
