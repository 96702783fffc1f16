import Raft

/// The result of one of the leader's comparisons of all members' key hashes.
public enum DataComparison: Equatable, Sendable {
    case same(revision: Int64, compactRevision: Int64)
    /// No member differs, and these could not be compared.
    case skipped(revision: Int64, [MemberID])
    case different([DataDifference])
}

/// A member whose data differs from that of others at the same revision and compact revision.
public struct DataDifference: Equatable, Sendable {
    public enum Verdict: Equatable, Sendable {
        /// A majority has other data than this member: the CORRUPT alarm is raised against it.
        case alarm
        /// The same, but the member runs etcd, so the difference may be a bug in Quorate.
        case onlyReported
        /// No majority has the same data.
        case undecided
    }

    public let member: MemberID
    public let verdict: Verdict
    public let revision: Int64
    public let compactRevision: Int64
    public let hash: UInt32
    /// The majority's, or the leader's if there is no majority.
    public let expected: UInt32
}
