import EtcdAPI
import Raft
import StateMachine

extension EtcdError {
    /// Raft's refusals as clients know them.
    init(_ refusal: Refusal) {
        self =
            switch refusal {
            case .noLeader: .noLeader
            case .notLeader: .notLeader
            case .transferringLeadership: .leaderChanged
            case .tooManyUncommittedBytes, .tooManyPendingReads: .tooManyRequests
            case .notMember: .memberNotFound
            case .changePending: .unhealthy
            case .invalidChange: .unhealthy
            case .notVoter: .badLeaderTransferee
            }
    }

    init(_ refusal: MembershipRefusal) {
        self =
            switch refusal {
            case .idRemoved: .memberNotFound
            case .idExists: .memberExist
            case .idNotFound: .memberNotFound
            case .peerURLExists: .peerURLExist
            case .tooManyLearners: .tooManyLearners
            case .notALearner: .memberNotLearner
            case .notEnoughStarted: .memberNotEnoughStarted
            case .malformed: .memberBadURLs
            }
    }
}
