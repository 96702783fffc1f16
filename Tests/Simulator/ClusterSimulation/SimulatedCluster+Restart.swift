import Host
import Member
import Simulation

/// Stops in good order, as those of a daemon: see ``Member/prepareToStop(now:)``.
extension SimulatedCluster {
    /// After ``MemberEvent/restarting(interruptsService:)``.
    func beginRestart(_ member: SimulatedMember) {
        guard let process = member.process else { return }
        counts.requestedRestarts += 1
        if let onRestart { schedule(at: now) { try onRestart(member) } }
        request(.handOverLeadership, on: member) { [unowned self, unowned member, weak process] _ in
            schedule(after: member.shutdownTime) { [unowned self, unowned member] in
                if let process, member.process === process { restartInOrder(member) }
            }
        }
    }

    /// From here on the member takes no requests. It stops when it is ready, and starts again.
    func restartInOrder(_ member: SimulatedMember) {
        guard let process = member.process, process.stopDeadline == nil else { return }
        process.stopDeadline = now + MemberSettings.stopPreparationLimit + process.member.stopAllowance
        process.inbox.requests.removeAll()
        process.member.prepareToStop(now: member.clock.reading(now))
        scheduleTurn(member, at: now)
    }

    func endInOrder(_ member: SimulatedMember, _ process: MemberProcess) throws {
        do { try member.disk.failingReads { try process.member.close() } } catch {
            return try died(member, "at its end: \(error)", failures: process.injectedFailuresAtStart)
        }
        say { "m\(member.id) is ready to stop" }
        counts.orderlyStops += 1
        process.transport.releaseNotices()
        try stop(member.id)
        guard member.startupTime.nanoseconds > 0 else { return try start(member.id) }
        schedule(after: member.startupTime) { [unowned self] in try start(member.id) }
    }
}
