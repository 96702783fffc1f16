import Host

/// The outcome of a linearizable read that probes a member.
public enum ReadResult: Equatable, Sendable {
    /// The member has caught up with its leader. It may then have refused the read for lack of a user.
    case passed
    case failed
    /// The connection was lost, or the member is limiting its clients.
    case inconclusive
    /// The endpoint does not serve such reads.
    case unsupported
}

/// The linearizable reads of one endpoint: how long the recent ones took, and when the next one may be sent.
struct ReadProbes: Sendable {
    private struct Sample {
        let start: Instant
        let end: Instant
        var latency: Instant.Span { end - start }
    }

    /// After so long, a failed read is repeated only on new suspicion.
    private static let longestWait: Instant.Span = .seconds(60)
    /// How long the usual latency is trusted without another read.
    private static let usualLatencyLife: Instant.Span = .seconds(60)
    /// How long a result is used for comparisons.
    private static let memory: Instant.Span = .seconds(5)
    private static let shortestPause: Instant.Span = .milliseconds(200)
    private static let longestPause: Instant.Span = .seconds(4)
    private static let pauseIfUnsupported: Instant.Span = .seconds(30)
    /// How many times longer than another member's reads a read has to take to count as slow.
    private static let slowFactor: Int64 = 10

    /// The start of the first read since the last one that passed. A failed read is repeated, and its wait goes on.
    private(set) var waitingSince: Instant?
    private(set) var isInFlight: Bool = false
    /// No read is sent before then.
    private(set) var pauseEnd = Instant(nanoseconds: 0)
    /// The shorter of the last two reads that passed.
    private var lastLatency: Instant.Span?
    /// The reads that have passed within ``memory``, and always the last one.
    private var samples: [Sample] = []

    func usualLatency(now: Instant) -> Instant.Span? {
        samples.last.flatMap { now - $0.end < Self.usualLatencyLife ? lastLatency : nil }
    }

    /// The last read was recent and quick, so the link is not saturated.
    func wasJustQuick(now: Instant) -> Bool {
        samples.last.map { now - $0.end < .seconds(1) && $0.latency < .milliseconds(100) } ?? false
    }

    mutating func send(now: Instant) {
        isInFlight = true
        waitingSince = waitingSince ?? now
    }

    /// The pause grows with the number and the latency of recent reads, so that a fleet does not add to the load of a slow cluster.
    mutating func finished(_ result: ReadResult, now: Instant) {
        isInFlight = false
        let start: Instant = waitingSince ?? now
        switch result {
        case .passed:
            let previous: Instant.Span? = samples.last?.latency
            samples = samples.filter { now - $0.end < Self.memory } + [Sample(start: start, end: now)]
            lastLatency = min(now - start, previous ?? now - start)
            let forLoad: Int64 = 2 * min((now - start).nanoseconds, previous?.nanoseconds ?? 0)
            let pause: Instant.Span = max(.milliseconds(100 * Int64(samples.count)), Instant.Span(nanoseconds: forLoad))
            waitingSince = nil
            pauseEnd = now + min(max(pause, Self.shortestPause), Self.longestPause)
        case .failed:
            pauseEnd = now + Self.shortestPause
            if now - start >= Self.longestWait { waitingSince = nil }
        case .inconclusive:
            waitingSince = nil
            pauseEnd = now + Self.shortestPause
        case .unsupported:
            self = ReadProbes()
            pauseEnd = now + Self.pauseIfUnsupported
        }
    }

    mutating func pause(until end: Instant) { pauseEnd = end }

    /// The endpoint is out of service, so its failed read is not repeated.
    mutating func stopWaiting() { if !isInFlight { waitingSince = nil } }

    // MARK: As a witness against another endpoint

    /// When another endpoint's read, which has waited since `time`, counts as slow; nil if no later read has passed here.
    ///
    /// All recent reads count, so a member that has just waited for an election or for the network is no witness. A read that began after
    /// the election is compared only with others that did, because the earlier leader may have been the slow one.
    func slowDeadline(forReadSince time: Instant, electedAt: Instant?, atLeast least: Instant.Span, now: Instant) -> Instant? {
        guard let first = samples.first(where: { $0.start >= time }) else { return nil }
        var recent: [Sample] = samples.filter { $0.start >= time || now - $0.end < Self.memory }
        if let electedAt, electedAt <= time { recent.removeAll { $0.start < electedAt } }
        return first.start + patience(after: recent, least, now)
    }

    /// When such a read counts as failed. Only the reads since the start of a quick series count, so an election delays this only briefly.
    func failureDeadline(forReadSince time: Instant, atLeast least: Instant.Span, now: Instant) -> Instant? {
        samples.indices.filter { samples[$0].start >= time }.map {
            samples[$0].start + patience(after: Array(samples[$0...]), least, now)
        }.min()
    }

    private func patience(after samples: [Sample], _ least: Instant.Span, _ now: Instant) -> Instant.Span {
        let longest: Instant.Span = samples.reduce(now - (waitingSince ?? now)) { max($0, $1.latency) }
        return max(least, Instant.Span(nanoseconds: Self.slowFactor * longest.nanoseconds))
    }
}
