import Host
import MemberControl
import Raft

/// Decides which NOSPACE alarms this member clears (`nospace-auto-disarm`).
///
/// It clears its own alarm once it has had headroom for long enough. The alarm of a member that is down or gone needs the same of every
/// voter that responds to the leader. An alarm against ID 0 is an operator's, and stays.
struct NoSpaceClearing {
    private static let pollInterval: Instant.Span = .seconds(1)
    /// Longer than a request may take.
    private static let consentLifetime: Instant.Span = .seconds(5)

    private var headroom: QuotaHeadroom = QuotaHeadroom()
    private(set) var hasHeadroom: Bool = false
    private var nextPoll: Instant?
    private var queried: Set<MemberID> = []
    /// When each voter last reported its headroom.
    private var consents: [MemberID: Instant] = [:]

    var nextWake: Instant? { headroom.nextWake ?? nextPoll }

    /// There is no alarm, or none that this member may clear.
    mutating func reset() {
        headroom.reset()
        hasHeadroom = false
        nextPoll = nil
    }

    mutating func measure(inUse: Int64, quota: Int64, now: Instant) {
        hasHeadroom = headroom.isBelow(size: inUse, quota: quota, now: now)
        if !hasHeadroom { nextPoll = nil }
    }

    func isPollDue(_ now: Instant) -> Bool { hasHeadroom && nextPoll.map { $0 <= now } ?? true }

    /// - Parameter owners: the members whose alarms are raised.
    /// - Returns: the other members' alarms to clear, and the voters to query.
    mutating func poll(owners: [MemberID], own: MemberID, _ health: ClusterHealth, now: Instant)
        -> (cleared: [MemberID], queries: [MemberID])
    {
        nextPoll = now + Self.pollInterval
        let absent: [MemberID] = owners.filter { $0 != 0 && $0 != own && health.member($0)?.state ?? .silent == .silent }
        let voters: [MemberID] = health.voters.filter { $0.state != .silent }.map(\.id)
        consents = consents.filter { !absent.isEmpty && now - $0.value <= Self.consentLifetime }
        // A new leader counts every member as silent until its first response.
        guard !absent.isEmpty, 2 * voters.count > health.voters.count else { return ([], []) }
        let missing: [MemberID] = voters.filter { $0 != own && consents[$0] == nil }
        return missing.isEmpty ? (absent, []) : ([], missing.filter { queried.insert($0).inserted })
    }

    mutating func handle(_ answer: MemberAnswer, from voter: MemberID, now: Instant) {
        queried.remove(voter)
        switch answer {
        // etcd and earlier releases cannot report. They hold the same keys, and raise an alarm of their own if those do not fit.
        case .done, .deferred(.unsupported): consents[voter] = now
        default: break
        }
    }
}
