import EtcdAPI
import Host
import MemberControl
import Raft
import Records

/// The health of one member at one moment. Every report renders it; docs/monitoring.md has the table.
public struct MemberAssessment: Sendable {
    /// A turn that has not ended. The member cannot publish that itself.
    public struct Stall: Sendable {
        public enum Cause: Sendable { case disk, largeRequest, lostDirectory }

        let cause: Cause
        let duration: Instant.Span
        let refusesRequests: Bool

        public init(_ cause: Cause, for duration: Instant.Span, refusesRequests: Bool) {
            self.cause = cause
            self.duration = duration
            self.refusesRequests = refusesRequests
        }
    }

    /// Why requests do not complete. The first that applies is reported.
    public enum Problem: Equatable, Sendable {
        case stalled(Stall.Cause)
        /// See ``ServiceHold``. A member whose own data is corrupt, or that is leaving, serves nothing either.
        case notServing
        case outdated
        case noLeader
        case readsStuck
        case commitsStuck
        case writesStuck

        fileprivate var headline: String? {
            switch self {
            case .stalled(.disk): "WAITING FOR THE DISK"
            case .stalled(.largeRequest): "APPLYING A LARGE REQUEST"
            case .stalled(.lostDirectory): "DATA DIRECTORY GONE"
            case .readsStuck: "REQUESTS TIME OUT"
            case .commitsStuck: "THE LEADER CANNOT COMMIT"
            case .writesStuck: "WRITES TIME OUT"
            case .notServing, .outdated, .noLeader: nil
            }
        }
    }

    /// A commit of the page file that takes longer is worth a warning.
    private static let slowPageCommit: Instant.Span = .seconds(15)

    public let status: MemberStatus
    public let problem: Problem?
    private let now: Instant

    public init(_ status: MemberStatus, stall: Stall?, now: Instant) {
        self.status = status
        self.now = now
        problem = Self.problem(status, stall, now)
    }

    private static func problem(_ status: MemberStatus, _ stall: Stall?, _ now: Instant) -> Problem? {
        if let stall, stall.refusesRequests || stall.duration >= ProgressEvidence.grace { return .stalled(stall.cause) }
        guard status.isServing else { return .notServing }
        if status.whyItIsOutdated != nil { return .outdated }
        if status.progress.lacksLeader(hasLeader: status.hasLeader, now: now) { return .noLeader }
        if status.progress.readsAreStuck(now) { return .readsStuck }
        let leaderIsStalled: Bool = status.role != .leader && status.leaderReport(now)?.member(status.leader)?.state == .stalled
        if leaderIsStalled || status.progress.commitsAreStuck(now) { return .commitsStuck }
        return status.progress.writesAreStuck(now) && !status.isAtSizeLimit ? .writesStuck : nil
    }

    private var completesReads: Bool { [nil, .commitsStuck, .writesStuck].contains(problem) }

    public var isStalled: Bool { if case .stalled = problem { true } else { false } }

    public var verdict: Verdict {
        let alarms: [String] = status.alarms.map { $0.alarm == .corrupt ? "CORRUPT" : "NOSPACE" }
        let verdict = Verdict(
            isServing: status.isServing, reachesQuorum: completesReads && !status.isLearner,
            alarms: alarms + (status.isAtSizeLimit ? ["NOSPACE"] : []))
        return problem == nil ? verdict : max(verdict, .readOnly)
    }

    /// Begins the status line of an unhealthy member. nil if it is healthy, or if the rest of the line names the problem.
    public func headline(usesCertificates: Bool) -> String? {
        problem?.headline ?? (usesCertificates && status.clocks.breaksCertificates ? "CLOCK WRONG" : nil)
    }

    /// For the errors of `Status` and of heartbeats, which name the other problems in etcd's way.
    public var statusError: String? {
        switch problem {
        case .readsStuck: StatusResponse.stalledPrefix + "linearizable reads time out"
        case .commitsStuck: StatusResponse.writesFailPrefix + "the leader cannot commit"
        case .writesStuck: StatusResponse.writesFailPrefix + "they time out"
        case nil where status.isAtSizeLimit: StatusResponse.writesFailPrefix + "the page file is at its size limit"
        default: nil
        }
    }

    /// - Returns: `isKnown` is false if nothing shows how many voters are healthy. No tolerance may be claimed then.
    public func cluster(connectedSince: (MemberID) -> Instant?) -> (health: ClusterHealth, isKnown: Bool) {
        var health: ClusterHealth = status.health(connectedSince: connectedSince, now: now)
        if isStalled || problem == .readsStuck { health.markStalled(status.memberID) }
        let cannotEstimate: Bool = isStalled || problem == .readsStuck || problem == .writesStuck
        return (health, status.hasLeader && !(health.isEstimate && cannotEstimate))
    }

    /// The leader, such as an etcd, sends no reports. The counts of voters then rest on this member's connections.
    public var isAlwaysEstimated: Bool { status.healthReport.map { $0.health.isEstimate && $0.term == status.term } ?? false }

    /// Trouble that clients do not notice yet, or that the other fields do not explain.
    public var warnings: [String] {
        let links: [String] = (status.leaderReport(now)?.brokenLinks ?? []).prefix(3).map {
            "\(status.name(of: $0.first)) and \(status.name(of: $0.second)) cannot reach each other"
        }
        let isPageFileSlow: Bool = !isStalled && status.pageCommitBegan.map { now - $0 >= Self.slowPageCommit } == true
        return [status.abstention].compactMap(\.self) + links + status.clocks.warnings(status.name)
            + (isPageFileSlow ? ["the page file is waiting for its disk"] : [])
    }
}

extension MemberStatus {
    fileprivate var isServing: Bool { hold == nil && !isKnownCorrupt && !isDraining }
}
