import Host
import Raft

/// Distinguishes a slow link from one that load fills. Under any other leader, that leader's link would be as full.
///
/// The load explains a slow round trip if the entries in flight could take that long, or if the other traffic is far above what the link
/// carried while it was sound. If only the entries explain them, ``DrainedProbes`` decide.
struct LoadCheck {
    private struct Sample {
        let time: Instant
        let inFlightBytes: Int
        /// See ``PeerAccess/otherTrafficBytes``.
        let trafficBytes: UInt64
    }

    /// No link between members is assumed to be slower than 512 kbit/s.
    private static let lowestBytesPerSecond: Double = 64_000
    /// The usual traffic follows the actual one with about this delay.
    private static let averagingSeconds: Double = 20
    private static let requiredSamples: Int = 3
    /// After the load has turned out to be the cause.
    private static let pause: Instant.Span = .seconds(60)

    private let times: SurveyTimes
    private var samples: [Sample] = []
    private var usualBytesPerSecond: Double = 0
    /// Rises with each slow round trip that the load does not explain, and falls with each that it does.
    private var score: Int = 0
    private(set) var drainedProbes: DrainedProbes?
    private var isLoadExcluded: Bool = false
    /// Since when other traffic has explained each slow round trip. One sample is too little, because a lossy link delivers in bursts.
    private var trafficSince: Instant?
    private var pauseEnd: Instant?

    init(_ times: SurveyTimes) { self.times = times }

    func explainsDelay(_ now: Instant) -> Bool { pauseEnd.map { now < $0 } ?? false }

    /// For the next survey.
    mutating func reset() {
        score = 0
        drainedProbes = nil
        isLoadExcluded = false
        trafficSince = nil
    }

    /// To be called at every review.
    ///
    /// - Parameter isSound: nothing suggests that the link is slow.
    mutating func record(_ followers: [FollowerContact], trafficBytes: UInt64, isSound: Bool, now: Instant) {
        if isSound, let last = samples.last, now > last.time {
            let seconds: Double = (now - last.time).seconds
            let rate = Double(trafficBytes &- last.trafficBytes) / seconds
            usualBytesPerSecond += (rate - usualBytesPerSecond) * min(1, seconds / Self.averagingSeconds)
        }
        samples.removeAll { (now - $0.time).nanoseconds > 2 * times.steadiness.nanoseconds }
        let inFlight: Int = responsive(followers, now: now).reduce(0) { $0 + $1.unacknowledgedBytes }
        samples.append(Sample(time: now, inFlightBytes: inFlight, trafficBytes: trafficBytes))
    }

    /// Returns the evidence once the load cannot be its cause.
    ///
    /// - Parameters:
    ///   - wait: the leader's round trip, measured from `probedAt` on; zero unless it is slow.
    ///   - slow: the followers to which a recent probe was late.
    mutating func confirm(
        _ evidence: SlowLeaderDetector.Evidence?, wait: Instant.Span, probedAt: Instant, slow: [MemberID],
        _ followers: [FollowerContact], now: Instant
    ) -> SlowLeaderDetector.Evidence? {
        guard drainedProbes == nil else { return nil }
        if wait.nanoseconds > 0 { score += entriesExplain(wait, since: probedAt) || trafficExplains(since: probedAt) ? -1 : 1 }
        guard let evidence else { return nil }
        if isLoadExcluded || score >= Self.requiredSamples { return evidence }
        guard wait.nanoseconds > 0, !slow.isEmpty, !explainsDelay(now), !hasBacklog(followers, now: now) else { return nil }
        // Each entry has arrived from a client or a peer, so writes cause other traffic too.
        if !trafficExplains(since: probedAt, besides: Double(mostInFlight(since: probedAt)) / wait.seconds) {
            trafficSince = nil
            drainedProbes = DrainedProbes(slow: slow, roundTrip: wait, now: now)
        } else if let trafficSince {
            if now - trafficSince >= SlowLeaderDetector.requiredDuration { pauseEnd = now + Self.pause }
        } else {
            trafficSince = now
        }
        return nil
    }

    /// See ``DrainedProbes/advance(_:isCommitted:now:)``.
    mutating func advanceDrainedProbes(_ followers: [LinkReview.Follower], isCommitted: Bool, now: Instant) -> Bool {
        let responding: [LinkReview.Follower] = followers.filter { isResponsive($0.contact, now: now) }
        let probes: Bool = drainedProbes?.advance(responding, isCommitted: isCommitted, now: now) ?? false
        guard let verdict = drainedProbes?.verdict(now) else { return probes }
        drainedProbes = nil
        if verdict == .slowLink { isLoadExcluded = true } else { pauseEnd = now + Self.pause }
        return probes
    }

    private func samples(since time: Instant) -> ArraySlice<Sample> { samples[(samples.lastIndex { $0.time < time } ?? 0)...] }

    private func mostInFlight(since time: Instant) -> Int { samples(since: time).map(\.inFlightBytes).max() ?? 0 }

    private func entriesExplain(_ wait: Instant.Span, since time: Instant) -> Bool {
        Double(mostInFlight(since: time)) >= wait.seconds * Self.lowestBytesPerSecond
    }

    private func trafficExplains(since time: Instant, besides bytesPerSecond: Double = 0) -> Bool {
        guard let first = samples(since: time).first, let last = samples.last else { return true }
        let plausibleRate: Double = Self.lowestBytesPerSecond / 2 + 2 * usualBytesPerSecond + bytesPerSecond
        return Double(last.trafficBytes &- first.trafficBytes) > (last.time - first.time).seconds * plausibleRate
    }

    /// It would not drain in time, and clients would wait for nothing.
    private func hasBacklog(_ followers: [FollowerContact], now: Instant) -> Bool {
        responsive(followers, now: now).contains { $0.caughtUpAt.map { now - $0 > times.steadiness } ?? true }
    }

    private func responsive(_ followers: [FollowerContact], now: Instant) -> [FollowerContact] {
        followers.filter { isResponsive($0, now: now) }
    }

    private func isResponsive(_ follower: FollowerContact, now: Instant) -> Bool {
        follower.respondedAt.map { now - $0 < times.steadiness } ?? false
    }
}
