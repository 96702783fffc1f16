import Host

// Decides when calls leave an endpoint. A silent endpoint is left only when another one has responded during its silence, because the fault may
// lie in the proxy's own network.
extension HealthMonitor {
    /// A spare connection reaches a member within this time of the network's return.
    private static let longestGrace: Instant.Span = .seconds(5)

    /// Probes the other endpoints as soon as one is slow, so that their results describe the same moment.
    mutating func compareSilentEndpoints(_ now: Instant) {
        let noticed: Instant? = entries.lazy.filter { $0.standing == .serving }.compactMap(\.health.silence.current?.noticed)
            .max()
        if let noticed, noticed >= nextComparison, overloadProbeInterval == nil {
            nextComparison = now + settings.probeInterval
        } else if !isServing || !entries.contains(where: lacksWitness) {
            return
        }
        for index in entries.indices where entries[index].standing == .serving { entries[index].health.probeSoon(now: now) }
    }

    private func lacksWitness(_ entry: Entry) -> Bool {
        entry.leftFor?.memberIsSilent != true && entry.health.leaveReason(fall: settings.fall)?.memberIsSilent == true
            && endOfGrace(for: entry) == nil
    }

    /// When sent calls may be given up at a silent endpoint; nil while no other endpoint has served during its silence.
    private func endOfGrace(for entry: Entry) -> Instant? {
        guard let silence = entry.health.silence.current else { return nil }
        let witnesses: [Entry] = entries.filter {
            $0.standing == .serving && $0.health.silence.current == nil && $0.health.hasAnswered(since: silence.noticed)
        }
        return witnesses.map { witness in
            guard let end = witness.health.silence.end, end > silence.start else { return silence.start }
            // The witness was silent too. Each connection recovers at its own retransmission, whose delay has doubled all the while.
            return min(end + (end - silence.start) + .seconds(1), end + Self.longestGrace)
        }.min()
    }

    /// A probe that was sent while no faster member responded has a longer timeout, for which calls must not wait.
    private func returnDeadline(of entry: Entry) -> Instant? { entry.health.returnProbe.map { $0 + probeTimeout } }

    private func leaveReason(of entry: Entry, _ now: Instant) -> LeaveReason? {
        if let reason = entry.health.leaveReason(fall: settings.fall) { return reason }
        guard let deadline = returnDeadline(of: entry), deadline <= now else { return nil }
        return .delayed
    }

    /// After the view is out, so that nobody who leaves an endpoint comes back to it.
    mutating func leaveBadEndpoints(_ now: Instant) {
        let hasAlternative: Bool = isServing
        nextReturnDeadline = entries.compactMap(returnDeadline).filter { $0 > now }.min()
        for index in entries.indices {
            let graceEnd: Instant? = entries[index].graceEnd.take()
            guard hasAlternative || isReplaced(entries[index].health.report?.clusterID) else {
                // It may be chosen as a last resort, and will have to be left again.
                entries[index].leftFor = nil
                continue
            }
            let earlier: LeaveReason? = entries[index].leftFor
            guard earlier?.memberIsSilent != true, var reason = leaveReason(of: entries[index], now) else { continue }
            if reason.memberIsSilent {
                guard let latest = endOfGrace(for: entries[index]) else { continue }
                let end: Instant = min(latest, graceEnd ?? latest)
                if now < end {
                    entries[index].graceEnd = end
                    reason = .delayed
                }
            }
            guard
                earlier == nil || reason.memberIsSilent
                    || earlier?.sparesSessions == true && reason != earlier && reason != .slow
            else { continue }
            entries[index].leftFor = reason
            want(.leave(entries[index].id, reason))
        }
    }
}
