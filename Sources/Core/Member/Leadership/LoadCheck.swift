import Host
import Raft

/// Tells a slow link from one that the leader's own entries fill. Under any other leader, that leader's link would be as full.
///
/// A slow round trip counts if too few bytes were in flight to explain it. If the load never is that light, the leader holds new entries
/// back until it is.
struct LoadCheck {
    /// No link between members is assumed to be slower than 256 kbit/s.
    private static let mostNanosecondsPerByte: Int64 = 31_250
    private static let requiredSamples: Int = 3
    /// After the load has turned out to be the cause.
    private static let pause: Instant.Span = .seconds(60)

    private let times: SurveyTimes
    private var inFlight: [(time: Instant, bytes: Int)] = []
    private var unexplainedSamples: Int = 0
    private(set) var holdDeadline: Instant?
    private var pauseEnd: Instant?

    init(_ times: SurveyTimes) { self.times = times }

    func explainsDelay(_ now: Instant) -> Bool { pauseEnd.map { now < $0 } ?? false }

    /// The pause carries over.
    mutating func reset() {
        inFlight = []
        unexplainedSamples = 0
        holdDeadline = nil
    }

    mutating func record(_ followers: [FollowerContact], now: Instant) {
        inFlight.removeAll { (now - $0.time).nanoseconds > 2 * times.steadiness.nanoseconds }
        inFlight.append((now, responsive(followers, now: now).reduce(0) { $0 + $1.unacknowledgedBytes }))
    }

    /// Returns the evidence once the load cannot be its cause.
    ///
    /// - Parameter wait: the leader's round trip, measured from `probedAt` on; zero unless it is slow.
    mutating func confirm(
        _ evidence: SlowLeaderDetector.Evidence?, wait: Instant.Span, probedAt: Instant, _ followers: [FollowerContact],
        now: Instant
    ) -> SlowLeaderDetector.Evidence? {
        let peakBytes: Int = inFlight.filter { $0.time + times.interval >= probedAt }.map(\.bytes).max() ?? 0
        let isUnexplained: Bool = wait.nanoseconds > Int64(peakBytes) * Self.mostNanosecondsPerByte
        if isUnexplained { unexplainedSamples += holdDeadline == nil ? 1 : Self.requiredSamples }
        if let evidence, unexplainedSamples >= Self.requiredSamples {
            holdDeadline = nil
            return evidence
        }
        if let deadline = holdDeadline, now >= deadline || wait.nanoseconds == 0 {
            holdDeadline = nil
            pauseEnd = now + Self.pause
        } else if evidence != nil, holdDeadline == nil, !explainsDelay(now), !hasBacklog(followers, now: now) {
            holdDeadline = now + times.steadiness
        }
        return nil
    }

    /// It would not drain in time, and clients would wait for nothing.
    private func hasBacklog(_ followers: [FollowerContact], now: Instant) -> Bool {
        responsive(followers, now: now).contains { $0.caughtUpAt.map { now - $0 > times.steadiness } ?? true }
    }

    private func responsive(_ followers: [FollowerContact], now: Instant) -> [FollowerContact] {
        followers.filter { $0.respondedAt.map { now - $0 < times.steadiness } ?? false }
    }
}
