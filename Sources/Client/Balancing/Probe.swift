import Host

/// What one look at an endpoint found.
public enum ProbeResult: Equatable, Sendable {
    case answered(ProbeReport)
    case failed(ProbeFailure, detail: String)
}

/// What a member says of itself in answer to a probe. Parts that this way of probing cannot tell are nil.
public struct ProbeReport: Equatable, Sendable {
    public enum Alarm: Hashable, Sendable { case noSpace, corrupt }

    public var clusterID: UInt64?
    public var memberID: UInt64?
    /// 0 when the member knows no leader.
    public var leaderID: UInt64?
    public var raftTerm: UInt64?
    public var revision: Int64?
    public var appliedIndex: UInt64?
    public var isLearner = false
    /// Alarms that this member raised.
    public var alarms: Set<Alarm> = []
    /// Why writes fail at this member although reads may work, such as an alarm against any member.
    public var writeProblem: String?
    public var version = ""
    /// Empty if the member has none, or this way of probing does not report it.
    public var zone: String = ""
    /// Changes with the member list; empty where ``zone`` is not reported either.
    public var membersDigest: String = ""
    /// The clusters that the member's has replaced through `quorate recover` or `quorate restore`.
    public var predecessors: [UInt64] = []
    /// The member answered that it is not ready, with these words.
    public var notReady: String?
    /// The member has met another one that has changes of the voters which it lacks.
    public var hasGoneBack: Bool = false
    /// The member has not opened its data yet, so it knows neither its cluster nor a leader.
    public var isStarting: Bool = false
    /// The member does not accept the proxy's token, so it reported neither its version nor its alarms, and will not list the members.
    public var isAnonymous = false
    /// The report is complete, but the member will not list the members before a login.
    public var requiresLogin: Bool = false

    public init() {}

    public var hasLeader: Bool { leaderID != 0 }
    public var isLeader: Bool { memberID != nil && memberID == leaderID }

    /// Fills the gaps of an anonymous report from the one before it.
    func completed(by earlier: ProbeReport?) -> ProbeReport {
        guard isAnonymous, let earlier, memberID == nil || memberID == earlier.memberID else { return self }
        var report = self
        report.clusterID = clusterID ?? earlier.clusterID
        report.memberID = earlier.memberID
        report.version = earlier.version
        (report.zone, report.membersDigest, report.predecessors) = (earlier.zone, earlier.membersDigest, earlier.predecessors)
        report.alarms.formUnion(earlier.alarms)
        report.writeProblem = earlier.writeProblem
        return report
    }
}

public enum ProbeFailure: Equatable, Sendable {
    /// Refused, reset at once, or no route.
    case refused
    /// The connection was accepted and then closed without a response, as by a load balancer whose member is down.
    case dropped
    /// The connection ended during or just after its handshake.
    case rejected
    /// No answer within the probe's time.
    case timedOut
    /// No connection within the probe's time.
    case connectTimedOut
    /// The host name has no address.
    case unresolved
    /// TLS: a certificate that is not trusted, or a refusal of ours.
    case security
    /// An answer that makes no sense.
    case garbled
    /// The address is one the proxy itself listens on.
    case ownAddress

    var isRefusal: Bool { self == .refused || self == .dropped || self == .rejected }

    /// One such result is enough to leave an endpoint.
    var isDecisive: Bool { isRefusal || isTimeout || self == .ownAddress }

    public var isTimeout: Bool { self == .timedOut || self == .connectTimedOut }

    var backoff: DialBackoff.Rule {
        switch self {
        case .refused, .unresolved, .ownAddress: .unreached
        case .timedOut, .connectTimedOut, .garbled, .dropped: .failed
        case .rejected, .security: .rejected
        }
    }

    var leaveReason: LeaveReason {
        switch self {
        case .refused, .dropped, .rejected, .unresolved, .security: .unreachable
        case .timedOut, .connectTimedOut: .hung
        case .garbled: .failing
        case .ownAddress: .ownAddress
        }
    }
}

/// How an endpoint stands with the balancer, best first.
public enum Standing: Int, Comparable, Sendable, CaseIterable {
    case serving
    /// Not probed yet, or back from a silence and not read yet.
    case unproven
    /// It answers probes, but has failed requests or lags behind the others.
    case ejected
    case noLeader
    case learner
    case down
    case corrupt
    /// Another cluster, or the proxy itself: never used, whatever happens.
    case forbidden

    public static func < (left: Standing, right: Standing) -> Bool { left.rawValue < right.rawValue }

    public var name: String {
        switch self {
        case .serving: "serving"
        case .unproven: "unproven"
        case .ejected: "ejected"
        case .noLeader: "no-leader"
        case .learner: "learner"
        case .down: "down"
        case .corrupt: "corrupt"
        case .forbidden: "forbidden"
        }
    }

    /// Where requests of this kind go, in turn. An entry counts only when no endpoint is in one before it.
    static func order(for kind: RequestKind) -> [Standing] {
        switch kind {
        case .serializableRead: [.serving, .unproven, .noLeader, .learner, .ejected, .down, .corrupt]
        case .write, .read, .connection, .member: [.serving, .unproven, .ejected, .noLeader, .down, .learner, .corrupt]
        }
    }
}
