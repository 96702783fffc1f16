/// How much the member needs the pages that old views of the store are holding for slow clients.
public enum OldPageDemand: Comparable, Sendable {
    case none
    /// A `defrag` waits, or the file exceeds its quota. What those clients have not read yet should move into memory.
    case wanted
    /// The file is at its size limit. One slow client must not stop the writes, so it is cancelled if nothing else helps.
    case urgent
}
