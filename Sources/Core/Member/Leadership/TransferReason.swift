/// Why a leader passes leadership on. The raw values appear in the log and as the label of a metric.
public enum TransferReason: String, CaseIterable, Sendable {
    case requested
    case stop
    case removed
    case corruptData = "corrupt-data"
    case hangingCommit = "hanging-commit"
    case preferredZone = "preferred-zone"
    case slowWAL = "slow-wal"
    /// Its round trips to the nearest quorum are slow.
    case slowLink = "slow-link"
    /// It has a quorum, but another member reaches more voters.
    case unreachableFollower = "unreachable-follower"
    /// Its heartbeats arrive, and its entries do not.
    case cannotReplicate = "cannot-replicate"

    /// Some clients are not served at all, rather than slowly.
    var isOutage: Bool { self == .unreachableFollower || self == .cannotReplicate }
}
