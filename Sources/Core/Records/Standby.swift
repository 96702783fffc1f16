import Raft

/// A standby is a learner that is never promoted automatically. Its ID marks it, so every member knows it while it is down, and the log
/// holds nothing that etcd cannot read.
extension MemberIdentity {
    /// The upper half of a standby's ID: "stby" in ASCII.
    private static let standbyPrefix: UInt64 = 0x7374_6279

    /// - Parameter random: only its lower 32 bits are used.
    public static func standbyID(random: UInt64) -> UInt64 { standbyPrefix << 32 | random & 0xffff_ffff }

    public static func isStandbyID(_ id: MemberID) -> Bool { id >> 32 == standbyPrefix }
}

extension MemberRecord {
    /// A standby that an operator has promoted is an ordinary voter.
    public var isStandby: Bool { isLearner && MemberIdentity.isStandbyID(id) }
}
