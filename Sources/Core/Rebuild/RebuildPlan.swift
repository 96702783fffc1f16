import Raft
import Records

/// Decides whether a new cluster may replace the old one, and which members take part.
public struct RebuildPlan: Equatable {
    public enum Kind: Equatable {
        /// From this host's data. The operator has named the lost members, and confirms that they are off.
        case recover(lost: [String])
        /// From a backup.
        case restore

        public var command: String { self == .restore ? "restore" : "recover" }
    }

    public let own: MemberRecord
    /// The other members that respond.
    public let participants: [MemberRecord]
    public let absent: [MemberRecord]
    /// Every quorum includes a participant that has forgotten nothing, so the newest of their logs has every acknowledged write.
    public let hasEveryWrite: Bool
    public let highestRevision: Int64
    /// See ``Suspension/overrides``.
    public let overrides: [String]

    /// For a recovery; 0 if no acknowledged write is lost. Each overridden attempt may have raised the revision too.
    public var revisionBump: Int64 {
        hasEveryWrite && overrides.isEmpty ? 0 : Self.revisionStep * Int64(overrides.count + 1)
    }

    /// More than a cluster writes in eleven days at a million writes a second.
    private static let revisionStep: Int64 = 1_000_000_000_000

    /// Before anything is suspended.
    public init(_ kind: Kind, _ survey: RebuildSurvey) throws(RebuildError) {
        // Temporary, because this host's own member may have started during the survey.
        if let duplication = survey.duplication { throw RebuildError(duplication, isTemporary: true) }
        for member in survey.members {
            switch survey.responses[member.id] {
            case .refused(let error)?:
                throw RebuildError("\(member.label) cannot take part: \(error)", isTemporary: error.isTemporary)
            case .report(let report)? where report.supersedes(survey.own.cluster):
                throw RebuildError(
                    "\(member.label) already belongs to a cluster that has replaced this one: finish quorate "
                        + "\(report.record?.command ?? "") there, or run quorate leave here and join again")
            default: break
            }
        }
        let reports: [RebuildReport] = survey.reports
        for report in reports { try Self.requireAvailable(report, kind, survey) }
        if case .recover = kind { try Self.requireLostQuorum(reports, survey) }
        try self.init(kind, judging: survey)
    }

    /// The part of the checks that holds before and after the suspension.
    init(_ kind: Kind, judging survey: RebuildSurvey) throws(RebuildError) {
        let (members, newest): ([MemberRecord], RebuildReport) = (survey.members, survey.newest)
        guard let own = members.first(where: { $0.id == survey.own.member }) else {
            throw RebuildError("this host's member has been removed, or has never caught up: run this on another member's host")
        }
        self.own = own
        participants = members.filter { $0.id != own.id && survey.report(of: $0.id) != nil }
        absent = members.filter { survey.report(of: $0.id) == nil }
        highestRevision = members.compactMap { survey.report(of: $0.id)?.revision }.max() ?? 0
        let attempts: [String] = members.compactMap { survey.report(of: $0.id)?.suspension }.flatMap {
            $0.overrides + (survey.report(of: $0.initiator.id) == nil ? [$0.id] : [])
        }
        overrides = Set(attempts).sorted()
        let blocksEveryQuorum: Bool = Self.intersectsEveryQuorum(of: newest.voterSets) { survey.report(of: $0) != nil }
        hasEveryWrite = Self.intersectsEveryQuorum(of: newest.voterSets) { survey.report(of: $0)?.abstains == false }
        let voters: [MemberRecord] = absent.filter { member in newest.voterSets.contains { $0.contains(member.id) } }
        guard case .recover(let lost) = kind else {
            guard !own.isLearner else { throw RebuildError("\(own.label) is a learner: run this on a voter's host") }
            if blocksEveryQuorum { return }
            throw RebuildError(
                "these voters do not respond, and could go on as a second cluster: \(Self.silence(of: voters, survey)). "
                    + "Start them, or if they are lost, run quorate recover first")
        }
        for name in lost where !absent.contains(where: { $0.isNamed(name) }) {
            throw RebuildError(
                members.contains { $0.isNamed(name) }
                    ? "\(name) responds, and so is not lost"
                    : "no member is named \(name); the members are \(members.map(\.label).joined(separator: ", "))")
        }
        guard !newest.isNewer(than: survey.own) else {
            throw RebuildError(
                "\(survey.label(newest.member)) has a newer log (entry \(newest.lastIndex) of term \(newest.lastTerm), here "
                    + "\(survey.own.lastIndex) of term \(survey.own.lastTerm)): run this on its host")
        }
        guard voters.allSatisfy({ lost.contains(where: $0.isNamed) }) else {
            throw RebuildError(
                "these voters do not respond: \(Self.silence(of: voters, survey)). Start those that you can. Make sure that the "
                    + "others are off, and name them: quorate recover --lost \(voters.map(\.label).joined(separator: ","))")
        }
    }

    /// The rule for what a recovery loses: if this holds, the newest of the survivors' logs has every acknowledged write.
    public static func intersectsEveryQuorum(of voterSets: [[MemberID]], survives: (MemberID) -> Bool) -> Bool {
        voterSets.allSatisfy { $0.count { !survives($0) } <= $0.count / 2 }
    }

    private static func silence(of members: [MemberRecord], _ survey: RebuildSurvey) -> String {
        members.map { member in
            guard case .silent(let reason)? = survey.responses[member.id] else {
                return "\(member.label) (another member responds at its address)"
            }
            return "\(member.label) (\(reason))"
        }.joined(separator: ", ")
    }

    /// Another host's command may be about to start a cluster, or have started one that is out of reach.
    static func requireAvailable(_ report: RebuildReport, _ kind: Kind, _ survey: RebuildSurvey) throws(RebuildError) {
        guard let suspension = report.suspension else { return }
        guard suspension.state == .waiting else { throw RebuildError(suspension.explanation) }
        let initiator: MemberRecord = suspension.initiator
        guard initiator.id != survey.own.member else { return }
        let begun: String = "quorate \(suspension.command) was begun on \(initiator.label)"
        if let state = survey.report(of: initiator.id) {
            guard state.suspension?.isOwn == true else { return }
            throw RebuildError("\(begun): let it finish, run it again there, or undo it there with --cancel")
        }
        if case .recover(let lost) = kind, lost.contains(where: initiator.isNamed) { return }
        throw RebuildError(
            "\(begun), which does not respond: run it again there, or if that host is off for good, run quorate recover --lost "
                + initiator.label)
    }

    private static func requireLostQuorum(_ reports: [RebuildReport], _ survey: RebuildSurvey) throws(RebuildError) {
        // A leader that has just lost its quorum steps down after an election timeout. A learner never campaigns, and so never forgets it.
        let voters: [RebuildReport] = reports.filter { report in report.voterSets.contains { $0.contains(report.member) } }
        if let fork = voters.first(where: { $0.leader == $0.member && $0.voterSets == [[$0.member]] }),
            fork.member != survey.own.member,
            survey.own.voterSets.allSatisfy({ $0.count > 1 })
        {
            let name: String = survey.label(fork.member)
            throw RebuildError(
                "\(name) runs as an only voter, so the cluster needs no recovery unless that host was reverted to an old image. "
                    + "If it was, run quorate leave --force there first", isTemporary: true)
        }
        if let report = voters.first(where: { $0.leader != 0 }) {
            throw RebuildError(
                "the cluster needs no recovery: \(survey.label(report.member)) reports that \(survey.label(report.leader)) leads it",
                isTemporary: true)
        }
        // A member that abstains votes again once it has heard from all voters.
        let isAnyAbsent: Bool = survey.newest.voterSets.joined().contains { survey.report(of: $0) == nil }
        let able: [MemberID] = reports.filter { !($0.abstains && isAnyAbsent) }.filter { report in
            report.suspension.map { survey.report(of: $0.initiator.id) != nil && $0.initiator.id != survey.own.member } ?? true
        }.map(\.member)
        guard survey.newest.voterSets.allSatisfy({ $0.count(where: able.contains) > $0.count / 2 }) else { return }
        throw RebuildError(
            "the cluster needs no recovery: \(able.map(survey.label).joined(separator: ", ")) can form a quorum. "
                + (survey.own.isRunning ? "Check the network between them" : "Start the member on this host"))
    }
}

extension MemberRecord {
    fileprivate func isNamed(_ text: String) -> Bool { !text.isEmpty && (name == text || MemberIdentity.text(id) == text) }
}
