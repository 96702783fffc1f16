import Raft

/// The order of restarts under a leader that grants no permits. The wall clock is divided into turns, which go to the voters in the order
/// of their ids. It needs no messages, so it also serves members that run an earlier release.
public enum RestartTurns {
    private static let turnSeconds: UInt64 = 10
    /// A restart begins only in the first seconds of a turn. The rest allows for the stop, and for clocks that differ.
    private static let startSeconds: UInt64 = 4

    /// Why a member may not restart at this moment; nil if it may.
    public static func obstacle(for id: MemberID, _ health: ClusterHealth, unixSeconds: UInt64) -> Obstacle? {
        let voters = health.voters.map(\.id).sorted()
        guard let position = voters.firstIndex(of: id) else { return nil }
        guard health.allowsRestart(of: id) else { return .quorum }
        let isOwnTurn = unixSeconds / turnSeconds % UInt64(voters.count) == UInt64(position)
        return isOwnTurn && unixSeconds % turnSeconds < startSeconds ? nil : .turn
    }
}
