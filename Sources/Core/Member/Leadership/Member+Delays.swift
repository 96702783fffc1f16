import Host
import Raft
import StateMachine

/// Keeps this member's own delays from deposing a leader or expiring a lease.
extension Member {
    /// Runs before a turn takes any message.
    func discountDelayBeforeTurn(now: Instant) {
        let lastTurn: Instant = exchange(&turnStart, with: now)
        raft.discountLateStart(now)
        if let span = leadership.suspends?.takeSuspend() { hostWasSuspended(for: span, now: now) }
        guard raft.role == .leader, !isOnlyVoter, let stall = leadership.stall(lastTurn: lastTurn, now: now) else { return }
        raft.reconfirmLeadership(afterStall: stall, now: now)
        leadership.restartLinkReview()
        pageFile.discount(stall, now: now)
        let leaseExtension: Instant.Span = leadership.leaseExtension(afterStall: stall, now: now)
        machine.leases.extendAll(by: leaseExtension)
        onLeasesExtended?(leaseExtension)
        // The followers have had their heartbeats in that case.
        if leadership.busyHeartbeats?.lastSent.map({ now - $0 > settings.electionTimeout }) ?? true {
            output.events.append(.stalled(stall))
        }
    }

    /// Without it, a suspend of the host goes unnoticed.
    ///
    /// - Parameter suspendedTime: see ``SuspendDetector``.
    public func noticeSuspends(with suspendedTime: @escaping () -> Instant.Span) {
        leadership.suspends = SuspendDetector(suspendedTime: suspendedTime)
    }

    /// What this member has heard is older than its clock shows. The clocks of its leases stood still too, so they need no extension.
    private func hostWasSuspended(for span: Instant.Span, now: Instant) {
        membership.hostWasSuspended(for: span)
        if !isOnlyVoter { raft.reconfirmLeadership(afterStall: .seconds(0), now: now) }
    }

    /// - Parameter syncedBefore: the total time in WAL syncs when the turn began.
    func discountTurn(syncedBefore: Instant.Span) {
        guard let ended = leadership.timing?.now() else { return }
        let syncing = Instant.Span(nanoseconds: leadership.totalSyncTime.nanoseconds &- syncedBefore.nanoseconds)
        raft.discountTurn(began: turnStart, ended: ended, syncing: syncing)
    }

    /// Without it, no heartbeat leaves during a long step. The owner calls ``BusyHeartbeats/end()`` after each turn.
    ///
    /// - Parameter startPolling: must not block.
    public func keepHeartbeats(with heartbeats: BusyHeartbeats, startPolling: @escaping () -> Void) {
        leadership.busyHeartbeats = heartbeats
        startPollingHeartbeats = startPolling
    }

    /// Precedes work whose duration grows with the amount of data. The step lasts until the next one, a WAL write, or the end of the turn.
    ///
    /// - Parameter entries: those that it applies.
    func beginLongStep(applying entries: [Entry] = []) {
        guard confState.voters.count > 1 else { return }
        let bytes: Int = entries.reduce(0) { $0 + $1.data.count }
        let kibibytes: Int64 = (machine.pageFileInUse + Int64(bytes)) >> 10
        let items = Int64(machine.store.keyCount) + Int64(machine.leases.count) + kibibytes
        guard var step = leadership.longStep(items: items, &raft, now: turnStart) else {
            leadership.busyHeartbeats?.end()
            return
        }
        if raft.role == .leader, let last = entries.last { step.race = ApplyRace(through: last.index, voters: confState.voters) }
        begin(step)
    }

    func begin(_ step: BusyHeartbeats.Step) {
        if leadership.busyHeartbeats?.begin(step) == true { startPollingHeartbeats() }
    }
}
