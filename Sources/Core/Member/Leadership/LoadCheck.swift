import Host
import Raft

/// Distinguishes a slow link from one that load fills. Under any other leader, that leader's link would be as full.
///
/// The load explains a slow round trip if the entries in flight could take that long, or if the other traffic is far above what the link
/// carried while it was sound. If it explains many, the leader holds new entries back, and sees whether the round trips stay slow.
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
    private(set) var holdDeadline: Instant?
    private var pauseEnd: Instant?

    init(_ times: SurveyTimes) { self.times = times }

    func explainsDelay(_ now: Instant) -> Bool { pauseEnd.map { now < $0 } ?? false }

    /// For the next survey.
    mutating func reset() {
        score = 0
        holdDeadline = nil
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
    /// - Parameter wait: the leader's round trip, measured from `probedAt` on; zero unless it is slow.
    mutating func confirm(
        _ evidence: SlowLeaderDetector.Evidence?, wait: Instant.Span, probedAt: Instant, _ followers: [FollowerContact],
        now: Instant
    ) -> SlowLeaderDetector.Evidence? {
        if wait.nanoseconds > 0 {
            let isExplained: Bool = explains(wait, probedAt: probedAt)
            score = !isExplained ? score + 1 : holdDeadline == nil ? score - 1 : 0
        }
        if let evidence, score >= Self.requiredSamples {
            holdDeadline = nil
            return evidence
        }
        if let deadline = holdDeadline, now >= deadline || wait.nanoseconds == 0 {
            holdDeadline = nil
            pauseEnd = now + Self.pause
        } else if evidence != nil, holdDeadline == nil, !explainsDelay(now), !hasBacklog(followers, now: now) {
            score = 0
            holdDeadline = now + times.steadiness
        }
        return nil
    }

    private func explains(_ wait: Instant.Span, probedAt: Instant) -> Bool {
        let recent: ArraySlice<Sample> = samples[(samples.lastIndex { $0.time < probedAt } ?? 0)...]
        guard let first = recent.first, let last = recent.last else { return true }
        let inFlight: Int = recent.map(\.inFlightBytes).max() ?? 0
        let plausibleRate: Double = Self.lowestBytesPerSecond / 2 + 2 * usualBytesPerSecond
        return Double(inFlight) >= wait.seconds * Self.lowestBytesPerSecond
            || Double(last.trafficBytes &- first.trafficBytes) > (last.time - first.time).seconds * plausibleRate
    }

    /// It would not drain in time, and clients would wait for nothing.
    private func hasBacklog(_ followers: [FollowerContact], now: Instant) -> Bool {
        responsive(followers, now: now).contains { $0.caughtUpAt.map { now - $0 > times.steadiness } ?? true }
    }

    private func responsive(_ followers: [FollowerContact], now: Instant) -> [FollowerContact] {
        followers.filter { $0.respondedAt.map { now - $0 < times.steadiness } ?? false }
    }
}
