import Host
import Raft

/// Times that leader and followers share while they probe their links.
struct SurveyTimes {
    /// Between two samples. Samples are taken at heartbeats, so this means every second one.
    let interval: Instant.Span
    /// A voter whose round trip is longer counts as unreachable.
    let electionTimeout: Instant.Span
    /// How long a voter must have been reachable, or unreachable. It outlasts a probe that was lost just before a link came back.
    let steadiness: Instant.Span

    init(_ settings: MemberSettings) {
        interval = Instant.Span(nanoseconds: settings.heartbeatInterval.nanoseconds * 3 / 2)
        electionTimeout = settings.electionTimeout
        steadiness = Instant.Span(nanoseconds: 2 * settings.electionTimeout.nanoseconds)
    }

    /// A survey that lasts this long has the followers' results.
    var shortestSurvey: Instant.Span { Instant.Span(nanoseconds: 2 * steadiness.nanoseconds) }

    func roundTrip(_ link: LinkTimes, now: Instant) -> Instant.Span {
        link.roundTrip(since: now + Instant.Span(nanoseconds: -3 * electionTimeout.nanoseconds), now: now)
    }

    /// Whether a round trip is much longer than the shortest one. A member that was always distant is no trouble.
    static func isDegraded(_ roundTrip: Instant.Span, shortest: Instant.Span?) -> Bool {
        roundTrip.nanoseconds >= 2 * (shortest ?? LinkTimes.failure).nanoseconds + SlowLeaderDetector.slowWait.nanoseconds
    }

    /// The same for the way to the nearest quorum.
    static func isDegraded(_ roundTrip: Instant.Span, toQuorumOf links: [LinkTimes]) -> Bool {
        isDegraded(roundTrip, shortest: quorumTime(links.map { $0.shortest ?? LinkTimes.failure }))
    }

    /// The longest round trip of the last series of probes, if that has ended after `time` and was late.
    static func lateProbe(_ link: LinkTimes, after time: Instant) -> Instant.Span? {
        guard let series = link.lastSeries, series.ended > time else { return nil }
        return isDegraded(series.longestRoundTrip, shortest: link.shortest) ? series.longestRoundTrip : nil
    }

    /// Whether the peer responds about as quickly as ever.
    func isSound(_ link: LinkTimes, now: Instant) -> Bool {
        let time: Instant.Span = roundTrip(link, now: now)
        return time < electionTimeout && !Self.isDegraded(time, shortest: link.shortest)
    }

    /// The time until enough of the other voters have responded for a quorum.
    static func quorumTime(_ times: [Instant.Span]) -> Instant.Span {
        times.isEmpty ? .seconds(0) : times.sorted()[(times.count + 1) / 2 - 1]
    }
}

/// A follower's measurement of how it would do as leader. It runs only while the leader's heartbeats ask for it, but also between
/// late ones. Otherwise it would miss exactly those troubles that the whole network has.
struct LinkSurvey {
    /// The `rejectHint` of such a heartbeat. etcd and earlier releases neither set nor read it there.
    static let request: LogIndex = 1

    private struct Sample {
        let time: Instant
        let links: FollowerReport.Links
    }

    private let times: SurveyTimes
    private var began: Instant?
    private var requestedAt: Instant?
    private var samples: [Sample] = []
    private var lateProbes = LateProbeCounter()
    private var partialAppendAt: Instant?

    init(_ times: SurveyTimes) { self.times = times }

    mutating func heartbeatArrived(_ heartbeat: Message, now: Instant) {
        requestedAt = heartbeat.rejectHint == Self.request ? now : nil
    }

    /// Returns whether to take a sample now. The survey ends an election timeout after the last request.
    mutating func takeDueSample(_ now: Instant) -> Bool {
        if requestedAt.map({ now - $0 >= times.electionTimeout }) == true { requestedAt = nil }
        return requestedAt != nil && samples.last.map { now - $0.time >= times.interval } ?? true
    }

    /// When to take the next sample if no heartbeat has caused it by then.
    var nextWake: Instant? {
        requestedAt == nil ? nil : samples.last.map { $0.time + Instant.Span(nanoseconds: times.interval.nanoseconds * 3 / 2) }
    }

    /// - Parameter links: to all other voters.
    mutating func sample(_ links: [MemberID: LinkTimes], leader: MemberID, now: Instant) {
        if !isRunning(now) {
            began = now
            samples = []
        }
        let roundTrips: [Instant.Span] = links.values.map { times.roundTrip($0, now: now) }
        let reached: [MemberID] = links.filter { times.isSound($0.value, now: now) }.map(\.key)
        let farthest: Instant.Span? = reached.compactMap { links[$0] }.map { times.roundTrip($0, now: now) }.max()
        let previous: Instant = samples.last?.time ?? now
        lateProbes.add(links.count { $0.key != leader && SurveyTimes.lateProbe($0.value, after: previous) != nil })
        let measured = FollowerReport.Links(
            quorumRoundTrip: SurveyTimes.quorumTime(roundTrips), farthestRoundTrip: farthest ?? .seconds(0),
            reachedFollowers: reached.count { $0 != leader },
            reachesLeader: reached.contains(leader))
        samples.removeAll { now - $0.time > max(times.steadiness, SlowLeaderDetector.requiredDuration) }
        samples.append(Sample(time: now, links: measured))
        partialAppendAt = links[leader]?.partialAppendAt
    }

    /// Reports the worst of the recent samples, so that a network which is bad for all now and then makes no follower look better.
    func describe(in report: inout FollowerReport, now: Instant) {
        guard isRunning(now), let began else { return }
        report.isReceiving = partialAppendAt.map { now - $0 < times.steadiness } ?? false
        guard now - began >= times.steadiness else { return }
        let newest: [FollowerReport.Links] = samples.filter { now - $0.time <= times.steadiness }.map(\.links)
        report.links = FollowerReport.Links(
            quorumRoundTrip: samples.map(\.links.quorumRoundTrip).max() ?? LinkTimes.failure,
            farthestRoundTrip: newest.map(\.farthestRoundTrip).max() ?? LinkTimes.failure,
            reachedFollowers: newest.map(\.reachedFollowers).min() ?? 0, reachesLeader: newest.allSatisfy(\.reachesLeader),
            lateProbes: lateProbes)
    }

    private func isRunning(_ now: Instant) -> Bool { samples.last.map { now - $0.time < times.steadiness } ?? false }
}
