import Host
import Member

/// The counterpart of the daemon's `HeartbeatPoller`.
extension SimulatedCluster {
    func keepHeartbeats(of member: SimulatedMember, _ process: MemberProcess) {
        process.member.keepHeartbeats(with: process.heartbeats) { [unowned self, unowned member, unowned process] in
            schedulePoll(member, process)
        }
    }

    private func schedulePoll(_ member: SimulatedMember, _ process: MemberProcess) {
        process.transport.host.after(process.heartbeats.interval) { [unowned self, unowned member, unowned process] in
            let reading = member.clock.reading(now)
            guard let messages = process.heartbeats.poll(now: reading, cpuTime: process.cpuTime(at: now)) else { return }
            counts.busyHeartbeats += messages.count
            process.transport.send(messages)
            schedulePoll(member, process)
        }
    }
}

extension MemberProcess {
    /// Makes the turn under way last for its ``applyTime``.
    func compute(from start: Instant, percent: Int64) {
        guard applyTime.nanoseconds > 0 else { return }
        computation = (start, start + applyTime, percent, cpuTime(at: start))
        busyUntil = start + applyTime
    }

    fileprivate func cpuTime(at now: Instant) -> Instant {
        guard let computation else { return Instant(nanoseconds: 0) }
        let elapsed = max(0, (min(now, computation.end) - computation.start).nanoseconds)
        return computation.usedBefore + Instant.Span(nanoseconds: elapsed / 100 * computation.percent)
    }
}
