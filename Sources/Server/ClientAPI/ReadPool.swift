/// The thread pools that read the store on behalf of event loops.
public enum ReadPool: Sendable {
    /// Large responses and snapshots. They are bound by the CPU, so more threads would take it from other clients.
    case bulk
    /// Small responses whose pages are not cached. Its threads mostly wait, and a disk serves many reads at once.
    case cacheMisses
    /// The same for watchers. Reads of history pause on their threads, so gets must not share those.
    case watchers

    public var threads: Int { self == .bulk ? 2 : 8 }
}
