import Host

// An idle proxy probes rarely, so that a large fleet costs the members little. A request or a status query wakes it.
extension HealthMonitor {
    /// A client has made a request. Event loops report that a few times per ``BalancingSettings/idleAfter``, and whenever an endpoint is idle.
    public mutating func sawTraffic(now: Instant) {
        idleFrom = now + settings.idleAfter
        for index in entries.indices where entries[index].health.isIdle { entries[index].health.probeSoon(now: now) }
        if let regular = membership.nextRegularRefresh, regular <= now { membership.nextRefresh = now }
        settle(now)
    }

    /// The status has been requested: probes the endpoints whose results are older than they would be with traffic.
    public mutating func refreshStatus(now: Instant) {
        for index in entries.indices where isStale(entries[index], now) { entries[index].health.probeSoon(now: now) }
        settle(now)
    }

    /// The probes' connection has closed. Its member has probably stopped, which an idle proxy would otherwise notice late.
    public mutating func connectionLost(_ id: EndpointID, now: Instant) {
        guard let index = index(of: id) else { return }
        // It may come back with a release that sends heartbeats.
        entries[index].heartbeats.nextAttempt = now
        if entries[index].health.isIdle { suspect(id, now: now) }
    }

    /// No probe that ``refreshStatus(now:)`` needs is outstanding.
    public func hasCurrentStatus(now: Instant) -> Bool { !entries.contains { isStale($0, now) && $0.health.probing != nil } }

    /// An endpoint serves according to a current result.
    public func isCertainlyServing(now: Instant) -> Bool { entries.contains { $0.standing == .serving && !isStale($0, now) } }

    private func isStale(_ entry: Entry, _ now: Instant) -> Bool {
        (entry.health.isIdle || entry.health.awaitsHeartbeat)
            && entry.health.lastAnswer.map { now - $0 > settings.probeInterval } ?? true
    }
}
