import Host

/// Since when an endpoint's probes have gone unanswered. The monitor compares this between endpoints.
struct Silence: Sendable {
    /// Below TCP's shortest retransmission timeout, so that a probe which has lost a packet always counts.
    private static let slack: Instant.Span = .milliseconds(125)

    /// When the first unanswered probe was sent, and when its delay was noticed. nil while probes are answered promptly.
    private(set) var current: (start: Instant, noticed: Instant)?
    /// When the last silence ended.
    private(set) var end: Instant?
    /// When the outstanding probe counts as delayed.
    private(set) var deadline: Instant?

    /// - Parameter usual: the latency of recent probes.
    mutating func probeSent(usual: Instant.Span, now: Instant) {
        if current == nil { deadline = now + usual + usual + Self.slack }
    }

    mutating func notice(since start: Instant, now: Instant) {
        deadline = nil
        if current == nil { current = (start, now) }
    }

    /// Clients have heard from the endpoint, so what other endpoints have done so far proves nothing against it.
    mutating func restart(now: Instant) {
        deadline = nil
        current = (now, now)
    }

    mutating func answered(now: Instant) {
        deadline = nil
        if current.take() != nil { end = now }
    }
}
