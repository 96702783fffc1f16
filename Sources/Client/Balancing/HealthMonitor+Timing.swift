import Host

// The default timeouts grow if even the fastest member is slow to respond, because it is distant or all members are overloaded. A member that is
// slow while another is fast gets no more time.
extension HealthMonitor {
    private var roundTrip: Int64 {
        entries.lazy.filter { !$0.health.isForeign }.compactMap(\.health.roundTrip).min()?.nanoseconds ?? 0
    }

    var probeTimeout: Instant.Span {
        guard !settings.isProbeTimeoutFixed else { return settings.probeTimeout }
        return max(settings.probeTimeout, min(Instant.Span(nanoseconds: 2 * roundTrip), .seconds(5)))
    }

    /// Five round trips, in whole seconds so that the view changes rarely.
    var connectPatience: Instant.Span { .seconds(min(1 + 5 * roundTrip / 1_000_000_000, 10)) }

    /// While all members are overloaded, a fleet's regular probes would take the time that they need to recover. nil at other times.
    var overloadProbeInterval: Instant.Span? {
        let delay: Int64 = entries.lazy.compactMap(\.health.queueingDelay).min() ?? 0
        let interval: Instant.Span = min(Instant.Span(nanoseconds: 20 * delay), settings.longestProbeInterval)
        // There is no idle interval if the operator has asked for a constant one.
        return settings.idleProbeInterval != nil && interval > settings.probeInterval ? interval : nil
    }

    /// For a probe that has to connect first.
    public var connectingProbeTimeout: Instant.Span {
        settings.isProbeTimeoutFixed ? settings.probeTimeout : max(probeTimeout, connectPatience)
    }
}
