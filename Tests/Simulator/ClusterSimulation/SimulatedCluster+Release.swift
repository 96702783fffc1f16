import Host
import MVCC
import Member
import Raft
import Records
import StateMachine
import WAL

extension SimulatedCluster {
    /// Carries out what a turn asked for. The power may fail between any two effects.
    func release(_ output: TurnOutput, _ member: SimulatedMember, _ life: Int) throws {
        guard member.life == life, let process = member.process else { return }
        process.owesOutput = false
        process.heartbeats.end()
        guard try releaseEarlyOutputs(of: member, process, afterSync: true) else { return }
        guard try carryOut(output, at: process.member.storeIndex, member, process) else { return }
        if member.isGone { return try stop(member.id) }
        for case .dataVerification(let result) in output.events where result.outcome != .none {
            return try end(member, after: result)
        }
        if process.stopDeadline.map({ output.isReadyToStop || now >= $0 }) ?? false { return try endInOrder(member, process) }
        if !process.inbox.isEmpty { scheduleTurn(member, at: now) }
        if let deadline = process.stopDeadline { scheduleTurn(member, at: deadline) }
        if let wake = process.nextWake { scheduleTurn(member, at: member.clock.time(of: wake)) }
    }

    /// Carries out the turn's early outputs that precede its first write, or all that are left. Returns whether the member still runs.
    @discardableResult
    func releaseEarlyOutputs(of member: SimulatedMember, _ process: MemberProcess, afterSync: Bool) throws -> Bool {
        while let early = process.earlyOutputs.first, afterSync || !early.followsSync {
            process.earlyOutputs.removeFirst()
            guard try carryOut(early.output, at: early.index, member, process) else { return false }
        }
        return true
    }

    private func carryOut(_ output: TurnOutput, at index: LogIndex, _ member: SimulatedMember, _ process: MemberProcess) throws
        -> Bool
    {
        do {
            try output.carryOut(by: SimulatedTurn(cluster: self, member: member, process: process, storeIndex: index))
            return true
        } catch is PowerFailure {
            return false
        }
    }

    fileprivate func publish(_ published: Published, at index: LogIndex, _ member: SimulatedMember, _ process: MemberProcess)
        throws
    {
        process.publishedBefore = process.published
        process.published = published
        process.publishedIndex = index
        let status = published.status
        note(.published, member.id, status.appliedIndex &* 31 &+ UInt64(published.view.currentRevision) &* 7 &+ status.term)
        try observer?.published(member, self)
        guard !process.hub.isEmpty else { return }
        process.hub.advance(to: published.view, term: status.term)
        do { while try process.hub.step() {} } catch { throw Violation("watch", "m\(member.id): \(error)") }
    }

    fileprivate func take(_ answer: MemberAnswer, _ address: ReplyAddress, _ member: SimulatedMember) throws {
        if case .lost(let id) = answer { return resend(id, at: member) }
        var answer = answer
        if case .applied(let reply) = answer {
            do { answer = .applied(try reply.completed()) } catch {
                // A daemon fails the call, and the member with it.
                answer = .refused(.timeout)
            }
        }
        counts.answers += 1
        note(.answer, member.id, address.request)
        if let completion = peerCalls[address.request] {
            if case .inDoubt = answer { return completion(answer) }
            peerCalls[address.request] = { _ in }
            return completion(answer)
        }
        if let observer { try observer.answered(address, answer, member, self) } else { answers[address.request] = answer }
    }

    /// As an event loop does whose client still waits. The response is of no interest.
    private func resend(_ id: UInt64, at member: SimulatedMember) {
        counts.resentProposals += 1
        peerCalls[call(.resend([id]), on: member.id)] = { _ in }
    }

    fileprivate func sawEvent(_ event: MemberEvent, _ member: SimulatedMember) {
        if let observer { observer.saw(event, member, self) } else { member.events.append(event) }
        if case .leadership(let change) = event, change.role == .leader { counts.elections += 1 }
        if case .snapshotSaved = event { counts.snapshots += 1 }
        if case .snapshotInstalled = event { counts.installations += 1 }
        if case .dataVerification(let result) = event { member.isVerified = result.verdict == .verified }
        if case .restarting = event { beginRestart(member) }
        if case .removed = event { member.isGone = true }
        say { "m\(member.id) \(event)" }
    }
}

/// The member stopped between two effects of a turn.
private struct PowerFailure: Error {}

/// What a daemon's threads are for a turn, as events of the simulation.
private struct SimulatedTurn: TurnExecutor {
    typealias Failure = any Error

    let cluster: SimulatedCluster
    let member: SimulatedMember
    let process: MemberProcess
    /// Of the state that is published.
    let storeIndex: LogIndex

    /// Every effect is one that the power may fail before.
    private func begin() throws {
        guard let left = member.effectsLeft else { return }
        guard left > 0 else {
            try cluster.stop(member.id, member.crashAfterEffects)
            throw PowerFailure()
        }
        member.effectsLeft = left - 1
    }

    func note(_ tokens: [TokenEvent]) {
        process.tokens.note(tokens, now: cluster.now)
        guard cluster.options.bug == .tokenTooEarly else { return }
        for member in cluster.members { member.process?.tokens.note(tokens, now: cluster.now) }
    }

    func publish(_ published: Published?, _ answers: [(ReplyAddress, MemberAnswer)]) throws {
        if let published {
            try begin()
            try cluster.publish(published, at: storeIndex, member, process)
        }
        for (address, answer) in answers {
            try begin()
            try cluster.take(answer, address, member)
        }
    }

    func commit(_ group: CommitGroup) throws {
        try begin()
        cluster.add(.commit(group), member, process)
    }

    func prepare(_ segment: SegmentPreparation) throws {
        try begin()
        cluster.prepare(segment, for: member)
    }

    func install(_ snapshot: SnapshotInstallation) throws {
        try begin()
        cluster.add(.install(snapshot), member, process)
    }

    func send(_ snapshot: OutgoingSnapshot) throws {
        try begin()
        try cluster.send(snapshot, from: member)
    }

    func run(_ scrub: Scrub) { cluster.run(scrub, for: member) }
    func update(_ membership: MembershipRecord) { process.transport.update(membership) }
    func perform(_ call: MembershipCall) { cluster.perform(call, for: member) }
    func askVersions(_ question: UInt64) { cluster.askVersions(question, for: member) }
    func queryDigests(_ query: DigestQuery) { cluster.queryDigests(query, for: member) }
    func fetch(_ request: DatabaseRequest) { cluster.fetch(request, for: member) }
    func note(_ event: MemberEvent) { cluster.sawEvent(event, member) }
}
