import Raft
import Records

/// Suspends the members of a plan. It keeps no progress: each step follows from a new survey, so an attempt can end at any point.
public struct SuspensionRound {
    public enum Step: Equatable {
        /// Send the requests, and survey again.
        case suspend([SuspendRequest], waitingFor: String)
        /// No participant's log can change any more, and the plan holds for these logs.
        case install(RebuildPlan)
    }

    private let kind: RebuildPlan.Kind
    private let participants: [MemberID]
    private let lost: [MemberID]
    /// The initiator's.
    public private(set) var suspension: Suspension

    /// - Parameter id: unique to this attempt.
    public init(_ kind: RebuildPlan.Kind, _ plan: RebuildPlan, cluster: UInt64, id: String, peerURLs: [String]?) {
        var initiator: MemberRecord = plan.own
        initiator.peerURLs = peerURLs ?? initiator.peerURLs
        self.kind = kind
        participants = plan.participants.map(\.id)
        lost = kind == .restore ? [] : plan.absent.filter { !$0.isLearner }.map(\.id)
        suspension = Suspension(id: id, command: kind.command, cluster: cluster, member: plan.own.id, initiator: initiator)
        suspension.overrides = plan.overrides
    }

    public func next(_ survey: RebuildSurvey) throws(RebuildError) -> Step {
        if let id = lost.first(where: { survey.report(of: $0) != nil }) {
            throw RebuildError("\(survey.label(id)) responds again, and so is not lost")
        }
        var (requests, waiting): ([SuspendRequest], [String]) = ([], [])
        // The others stay suspended only while the initiator is.
        for id in [suspension.member] + (survey.own.suspension == suspension ? participants : []) {
            guard let report = survey.report(of: id) else {
                if case .refused(let error)? = survey.responses[id], !error.isTemporary {
                    throw RebuildError("\(survey.label(id)) cannot take part: \(error)")
                }
                waiting.append(survey.label(id))
                continue
            }
            guard report.isRunning || report.suspension?.id != suspension.id else { continue }
            try RebuildPlan.requireAvailable(report, kind, survey)
            var wanted: Suspension = Suspension(
                id: suspension.id, command: kind.command, cluster: suspension.cluster, member: id, initiator: suspension.initiator
            )
            wanted.overrides = suspension.overrides
            requests.append(SuspendRequest(wanted, replaces: report.suspension?.id ?? ""))
            waiting.append(survey.label(id))
        }
        guard waiting.isEmpty else { return .suspend(requests, waitingFor: waiting.joined(separator: ", ")) }
        return .install(try RebuildPlan(kind, judging: survey.keeping(participants)))
    }
}
