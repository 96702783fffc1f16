import Host
import MemberControl
import Raft

/// Decides whether, when and to whom a leader hands over. All reasons share one ranking of successors. They differ only in which voters
/// are eligible, and in the pause between two attempts, during each of which nothing can be proposed.
struct LeadershipPolicy {
    enum Reason {
        /// This member stops, restarts, drains or leaves, and has tried these successors already.
        case stop(tried: [MemberID])
        /// Its data is corrupt, disputed or about to be replaced, so it could supply no snapshot.
        case suspectData
        /// A page-file commit has taken this long, and what cannot be committed fills the memory.
        case hangingCommit(Instant.Span)
        /// Another member would serve clients much better.
        case outperformed(SlowLeaderDetector.Evidence)
        /// `--leader-zones` prefers another zone, if a voter there is eligible.
        case preferredZone
    }

    /// A follower that votes.
    struct Voter {
        let id: MemberID
        var state: ClusterHealth.State = .healthy
        var zone: String = ""
        /// It has responded within about half an election timeout, which is stricter than being healthy.
        var isResponsive: Bool = true
        var hasSlowDisk: Bool = false
        /// See ``FollowerReport/hasGivenWay``.
        var hasGivenWay: Bool = false
        /// In a survey, it reaches fewer voters than the leader does.
        var hasWorseLinks: Bool = false
        var match: LogIndex = 0

        fileprivate var isFit: Bool { state == .healthy && !hasSlowDisk }
    }

    /// How long a voter in a preferred zone must have been fit without interruption.
    private static let settlingTime: Instant.Span = .seconds(60)
    /// Between two surveys of such a voter's links. One bad result may be a probe that needed a new connection to a distant peer.
    private static let surveyPause: Instant.Span = .seconds(10)
    private static let zonePause: Instant.Span = .seconds(300)
    private static let unfitPause: Instant.Span = .seconds(10)
    /// The pause doubles, in case it is leadership itself that makes a member slow. It starts over after an hour without a handover.
    private static let givingWayPause: (first: Instant.Span, longest: Instant.Span, lifetime: Instant.Span) =
        (.seconds(30), .seconds(960), .seconds(3600))

    /// A transfer that has failed is repeated after this share of the pause.
    private static let retryDivisor: Int64 = 10

    private let ownZone: String
    private let preferredZones: [String]
    private let surveyTime: Instant.Span
    /// From when each fit voter may get leadership for its zone.
    private var settledAt: [MemberID: Instant] = [:]
    private var lastZoneMove: Instant?
    private var lastAttempt: (time: Instant, pause: Instant.Span, wasOutage: Bool, hasSucceeded: Bool)?
    /// The end of the pause for suspect data and a hanging commit.
    private(set) var nextUnfitAttempt: Instant
    /// A transfer to a better zone is near. Only a survey shows the links between its target and the other followers.
    private(set) var wantsSurvey: Bool = false

    /// - Parameter preferredZones: the best first. Zones that are not listed come last.
    init(ownZone: String, preferredZones: [String], surveyTime: Instant.Span, now: Instant) {
        self.surveyTime = surveyTime
        self.ownZone = ownZone
        self.preferredZones = preferredZones
        nextUnfitAttempt = now
    }

    /// Whether ``Reason/preferredZone`` can ever move leadership away from this member.
    var prefersAnotherZone: Bool { rank(of: ownZone) > 0 }

    /// Only a leader sees the voters' health, so each term starts without history. The pauses carry over.
    mutating func leadershipChanged() {
        settledAt = [:]
        wantsSurvey = false
        lastAttempt?.hasSucceeded = true
    }

    /// Whether the pause after the last ``Reason/outperformed(_:)`` is over. It does not grow for a leader that serves no write at all,
    /// and a pause that followed mere slowness does not prolong an outage.
    func mayGiveWay(because cause: TransferReason, now: Instant) -> Bool {
        guard let last = lastAttempt else { return true }
        if cause.isOutage, !last.wasOutage, last.hasSucceeded { return true }
        let pause: Instant.Span = cause == .cannotReplicate ? Self.givingWayPause.first : last.pause
        return (now - last.time).nanoseconds >= pause.nanoseconds / (last.hasSucceeded ? 1 : Self.retryDivisor)
    }

    /// The voter to hand over to now, if any. It starts the reason's pause.
    mutating func successor(for reason: Reason, among voters: @autoclosure () -> [Voter], now: Instant) -> Voter? {
        switch reason {
        case .stop(let tried):
            return best(of: voters().filter { $0.isResponsive && !tried.contains($0.id) })
        case .suspectData, .hangingCommit:
            guard now >= nextUnfitAttempt else { return nil }
            nextUnfitAttempt = now + Self.unfitPause
            return best(of: voters().filter(\.isResponsive))
        case .outperformed(let evidence):
            guard mayGiveWay(because: evidence.cause, now: now) else { return nil }
            let fast = voters().filter { $0.isFit && evidence.latencies[$0.id] != nil }
            guard fast.count >= evidence.needed else { return nil }
            lastAttempt = (now, nextPause(now: now), evidence.cause.isOutage, false)
            // Without the leader's entries and its vote, only the longest log wins.
            guard evidence.cause != .cannotReplicate else { return fast.max { $0.match < $1.match } }
            return best(of: fast, latencies: evidence.latencies)
        case .preferredZone:
            let fit = voters().filter { $0.isFit && !$0.hasGivenWay }
            settledAt = Dictionary(fit.map { ($0.id, settlement(of: $0, now: now)) }) { first, _ in first }
            wantsSurvey = successorInBetterZone(among: fit, at: now + surveyTime) != nil
            guard let next = successorInBetterZone(among: fit, at: now) else { return nil }
            lastZoneMove = now
            return next
        }
    }

    private func settlement(of voter: Voter, now: Instant) -> Instant {
        let time: Instant = settledAt[voter.id] ?? now + Self.settlingTime
        return voter.hasWorseLinks ? max(time, now + Self.surveyPause + surveyTime) : time
    }

    private func successorInBetterZone(among fit: [Voter], at time: Instant) -> Voter? {
        if let lastZoneMove, time - lastZoneMove < Self.zonePause { return nil }
        let settled: [Voter] = fit.filter { voter in settledAt[voter.id].map { $0 <= time } ?? false }
        return best(of: settled).flatMap { rank(of: $0.zone) < rank(of: ownZone) ? $0 : nil }
    }

    /// The ranking: health, disk and earlier trouble, zone, latency where it was measured, and the longer log.
    private func best(of voters: [Voter], latencies: [MemberID: Instant.Span] = [:]) -> Voter? {
        func order(_ voter: Voter) -> (Int, Int, Int, Instant.Span, LogIndex, MemberID) {
            (
                voter.state == .healthy ? 0 : 1, voter.hasSlowDisk || voter.hasGivenWay ? 1 : 0, rank(of: voter.zone),
                latencies[voter.id] ?? .seconds(0), .max - voter.match, voter.id
            )
        }
        return voters.filter { $0.state != .silent && $0.state != .corrupt }.min { order($0) < order($1) }
    }

    private func rank(of zone: String) -> Int { preferredZones.firstIndex(of: zone) ?? preferredZones.count }

    private func nextPause(now: Instant) -> Instant.Span {
        guard let last = lastAttempt, now - last.time < Self.givingWayPause.lifetime else { return Self.givingWayPause.first }
        return min(Instant.Span(nanoseconds: 2 * last.pause.nanoseconds), Self.givingWayPause.longest)
    }
}

extension LeadershipPolicy.Reason {
    var name: TransferReason {
        switch self {
        case .stop: .stop
        case .suspectData: .corruptData
        case .hangingCommit: .hangingCommit
        case .preferredZone: .preferredZone
        case .outperformed(let evidence): evidence.cause
        }
    }

    /// Whether it overrides a transfer in progress.
    var isUrgent: Bool {
        switch self {
        case .stop, .suspectData, .hangingCommit: true
        case .outperformed, .preferredZone: false
        }
    }

    /// Whether the remaining times of this member's leases may be passed on to the successor.
    var trustsData: Bool { if case .suspectData = self { false } else { true } }

    /// nil where the reason has been logged already.
    func event(successor: LeadershipPolicy.Voter) -> MemberEvent? {
        switch self {
        case .stop, .suspectData: nil
        case .hangingCommit(let duration): .hangingCommitHandover(to: successor.id, duration)
        case .outperformed(let evidence): .givingWay(to: successor.id, evidence)
        case .preferredZone: .movingLeadership(to: successor.id, zone: successor.zone)
        }
    }
}
