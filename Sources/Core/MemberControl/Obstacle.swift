/// Why a member's promotion or restart has to wait. The raw values appear in peer responses and in metrics.
public enum Obstacle: String, CaseIterable, Sendable {
    case noLeader = "no_leader"
    /// The leader is etcd, or an earlier release of Quorate.
    case unsupported
    case catchingUp = "catching_up"
    case thirdMember = "third_member"
    case permit
    case quorum
    case membershipChange = "membership_change"
    case newLeader = "new_leader"
    /// See ``RestartTurns`` and ``MemberCommand/defragmentationTurn``.
    case turn
    case configuration

    public var text: String {
        switch self {
        case .noLeader: "waiting for a leader"
        case .unsupported: "the leader does not support auto-promote; run etcdctl member promote"
        case .catchingUp: "catching up with the leader"
        case .thirdMember: "waiting for a third member"
        case .permit: "checking whether a restart is safe"
        case .quorum: "waiting until the other healthy voters form a quorum"
        case .membershipChange: "waiting for a membership change to finish"
        case .newLeader: "waiting for the previous leader's permits to expire"
        case .turn: "waiting for its turn, because the leader grants no permits"
        case .configuration: "the new configuration is invalid"
        }
    }
}
