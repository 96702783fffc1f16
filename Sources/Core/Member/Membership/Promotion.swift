import MemberControl
import Raft
import Records

/// A learner requests its own promotion until the leader grants it: with `--auto-promote`, or to finish a replacement that
/// `quorate repair` began.
struct Promotion {
    private enum Step { case idle, requesting, requestingAsOperator, finished }

    private var step: Step
    /// What the promotion is waiting for; nil while none is pending.
    private(set) var obstacle: Obstacle?
    private let isReplacement: Bool
    /// The replaced member was a voter, so the operator has already chosen the number of voters.
    private let replacesVoter: Bool
    private let promotes: Bool
    private let allowsTwoVoters: Bool

    init(_ settings: MemberSettings) {
        isReplacement = settings.replacement?.newID == settings.memberID
        replacesVoter = isReplacement && settings.replacement?.promotes == true
        promotes = settings.autoPromote && !MemberIdentity.isStandbyID(settings.memberID) || replacesVoter
        allowsTwoVoters = settings.allowsTwoVoters || replacesVoter
        step = promotes || isReplacement ? .idle : .finished
    }

    var isFinished: Bool { step == .finished }

    mutating func tick(_ status: MemberStatus, _ output: inout TurnOutput) {
        guard step == .idle else { return }
        // A ready member has applied an entry that it proposed after its start, and so everything before it.
        guard status.isReady, status.hasLeader, let own = status.membership.members.first(where: { $0.id == status.memberID })
        else { return wait(for: promotes && status.isLearner ? (status.hasLeader ? .catchingUp : .noLeader) : nil, &output) }
        guard own.isLearner, promotes else {
            (step, obstacle) = (.finished, nil)
            if isReplacement { output.events.append(.replacementFinished) }
            return
        }
        step = .requesting
        output.call(.leader(.autoPromote(own.id, allowsTwoVoters: allowsTwoVoters)), for: .promotion)
    }

    mutating func handle(_ answer: MemberAnswer, own id: MemberID, _ output: inout TurnOutput) {
        let wasAsOperator = exchange(&step, with: .idle) == .requestingAsOperator
        switch answer {
        case .deferred(.unsupported) where replacesVoter:
            step = .requestingAsOperator
            output.call(.leader(.promote(id)), for: .promotion)
        case .deferred(let obstacle): wait(for: obstacle, &output)
        case .refused(.learnerNotReady), .refused(.memberNotLearner): wait(for: .catchingUp, &output)
        case .refused(.unhealthy): wait(for: .quorum, &output)
        // etcd with authentication enabled accepts promotions from root only.
        case .refused: wait(for: wasAsOperator ? .unsupported : .noLeader, &output)
        default: obstacle = nil
        }
    }

    private mutating func wait(for new: Obstacle?, _ output: inout TurnOutput) {
        if exchange(&obstacle, with: new) != new, let new { output.events.append(.promotionPending(new)) }
    }
}
