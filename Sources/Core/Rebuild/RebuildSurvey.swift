import Raft
import Records

/// The report of this host's member, and the responses of the others.
public struct RebuildSurvey {
    public let own: RebuildReport
    public private(set) var responses: [MemberID: RebuildResponse] = [:]
    /// Set if this host is a clone of a member that is running elsewhere.
    public private(set) var duplication: String?

    /// - Parameter query: is called again for the members that only a newer log lists.
    public init(own: RebuildReport, query: ([MemberRecord]) -> [RebuildResponse]) {
        self.own = own
        while true {
            let missing: [MemberRecord] = newest.members.filter { $0.id != own.member && responses[$0.id] == nil }
            let answers: [RebuildResponse] = missing.isEmpty ? [] : query(missing)
            guard !answers.isEmpty else { break }
            for (member, response) in zip(missing, answers) { responses[member.id] = response }
        }
        // Once is enough: the surveys that follow the suspension must be quick.
        guard own.suspension == nil, let listed = newest.members.first(where: { $0.id == own.member }),
            case .report(let report)? = query([listed]).first
        else { return }
        duplication = report.duplication(
            of: own.member, in: own.cluster, instance: own.isRunning ? own.instance : nil, at: listed)
    }

    /// nil unless that member of this cluster has responded.
    public func report(of id: MemberID) -> RebuildReport? {
        if id == own.member { return own }
        guard case .report(let report)? = responses[id], report.cluster == own.cluster, report.member == id else { return nil }
        return report
    }

    /// Of the members that have responded, including this host's.
    public var reports: [RebuildReport] { members.compactMap { report(of: $0.id) } }

    /// The report with the newest log, whose membership counts. This host's wins a tie.
    var newest: RebuildReport {
        responses.keys.sorted().compactMap(report).reduce(own) { $1.isNewer(than: $0) ? $1 : $0 }
    }

    /// A member's own record has its name even if the newest log does not.
    public var members: [MemberRecord] {
        newest.members.map { member in
            var named: MemberRecord = member
            if named.name.isEmpty { named.name = report(of: member.id)?.members.first { $0.id == member.id }?.name ?? "" }
            return named
        }
    }

    func label(_ id: MemberID) -> String { members.first { $0.id == id }?.label ?? MemberIdentity.text(id) }

    func keeping(_ ids: [MemberID]) -> RebuildSurvey {
        var survey: RebuildSurvey = self
        survey.responses = responses.filter { ids.contains($0.key) }
        return survey
    }
}
