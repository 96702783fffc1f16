import Host
import Member
import Raft
import Simulation

/// Schedules and runs the members' turns, in place of the member thread.
extension SimulatedCluster {
    /// Its timers are found due at other true times from now on.
    func changeClock(of member: SimulatedMember, _ change: (inout MemberClock) -> Void) {
        change(&member.clock)
        member.process?.transport.clockChanged()
        if let wake = member.process?.nextWake { scheduleTurn(member, at: member.clock.time(of: wake)) }
    }

    /// The host sleeps, and its monotonic clock stands still.
    package func suspend(_ member: SimulatedMember, for span: Instant.Span) {
        member.pausedUntil = now + span
        changeClock(of: member) { $0.suspend(for: span, now: now) }
    }

    func scheduleTurn(_ member: SimulatedMember, at time: Instant) {
        guard let process = member.process else { return }
        let time = max(time, now, process.busyUntil, member.pausedUntil)
        if let scheduled = process.turnAt, scheduled <= time { return }
        process.turnAt = time
        queue.schedule(.turn(member, life: member.life), at: time)
    }

    func takeTurn(_ member: SimulatedMember, _ life: Int) throws {
        guard member.life == life, let process = member.process, process.turnAt == now else { return }
        process.turnAt = nil
        guard member.pausedUntil <= now, process.busyUntil <= now, !process.owesOutput else {
            return scheduleTurn(member, at: now)
        }
        let inbox = process.inbox.takeForTurn()
        try checkRest(inbox, member, process)
        member.turnKind.begin(inbox, isLeader: process.published.status.role == .leader)
        process.operationsBeforeTurn = member.disk.operationCount
        let sync = Instant.Span(nanoseconds: Int64.random(in: options.syncTime, using: &random) + member.diskDelay.nanoseconds)
        process.syncEnd = now + sync
        process.applyTime = .seconds(0)
        process.indexBeforeTurn = process.member.storeIndex
        counts.turns += 1
        let reads = member.disk.readCount
        let output: TurnOutput
        do {
            output = try member.disk.failingReads { () throws(MemberFailure) -> TurnOutput in
                try turn(of: process, inbox, now: member.clock.reading(now))
            }
        } catch {
            guard try releaseEarlyOutputs(of: member, process, afterSync: false) else { return }
            return try died(member, "\(error)", failures: process.injectedFailuresAtStart, cause: error)
        }
        let hasWritten = member.disk.operationCount > process.operationsBeforeTurn
        process.busyUntil = (hasWritten ? process.syncEnd : now) + Instant.Span(nanoseconds: 20_000)
        process.compute(from: process.busyUntil, percent: member.applyCPUPercent)
        if member.disk.readCount > reads { process.busyUntil = process.busyUntil + member.diskDelay }
        counts.entries += output.syncedEntries
        process.owesOutput = true
        queue.schedule(.release(member, life: life, output), at: process.busyUntil)
        try releaseEarlyOutputs(of: member, process, afterSync: false)
    }

    /// Turns that a member may take within a second for nobody.
    private static let mostIdleTurns = 2000

    /// A member that has nothing to do sleeps. Compaction goes on from turn to turn.
    private func checkRest(_ inbox: Inbox, _ member: SimulatedMember, _ process: MemberProcess) throws {
        if now - process.idleTurns.since > .seconds(1) { process.idleTurns = (0, now) }
        guard inbox.isEmpty, !process.published.status.isCompacting else { return }
        process.idleTurns.count += 1
        guard process.idleTurns.count > Self.mostIdleTurns else { return }
        throw Violation("spinning", "m\(member.id) takes turn after turn with nothing to do")
    }

    /// A brief one where a daemon could take one: nothing else is due.
    private func turn(of process: MemberProcess, _ inbox: Inbox, now: Instant) throws(MemberFailure) -> TurnOutput {
        if let wake = process.nextWake, wake > now, !inbox.isEmpty, let output = try process.member.briefTurn(inbox, now: now) {
            counts.briefTurns += 1
            process.nextWake = min(wake, output.nextWake ?? wake)
            return output
        }
        let output = try process.member.turn(inbox, now: now)
        process.nextWake = output.nextWake
        // The turn's early outputs may already end the tokens and publish the snapshot's state.
        for case .snapshotInstalled(let index) in output.events { process.tokensSince = index }
        return output
    }

    /// Messages leave in the middle of a turn: at once, or after the sync they had to wait for.
    func sendEarly(_ messages: [Raft.Message], _ member: SimulatedMember, _ process: MemberProcess) {
        let hasWritten = member.disk.operationCount > process.operationsBeforeTurn
        counts.messages += messages.count
        for message in messages { observer?.sent(message, self) }
        let transport = process.transport
        let send = { [unowned transport] in transport.send(messages) }
        if hasWritten { transport.host.at(process.syncEnd, send) } else { transport.host.whenRunning(send) }
        guard let armed = member.crashAfterVote,
            let vote = messages.first(where: { $0.kind == .voteResponse && !$0.reject })
        else { return }
        member.crashAfterVote = nil
        schedule(at: process.syncEnd) { [unowned member] in if member.isRunning { try armed(member, vote.to) } }
    }
}
