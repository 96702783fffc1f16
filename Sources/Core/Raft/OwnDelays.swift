import Host

/// Time in which this member could not listen is no evidence against the others, who may have been held up by the same storage or host.
///
/// A delay of any length counts as one heartbeat interval, so the timers of a member that is late again and again still expire.
extension RaftNode {
    /// A follower that wakes later than this share of a heartbeat interval was not running.
    private static let timerSlackDivisor: Int64 = 10

    /// To be called at the start of each turn that ends with ``wake(_:)``, before its messages.
    public mutating func discountLateStart(_ now: Instant) {
        if role == .leader {
            guard now > duties.heartbeatDue else { return }
            let lateness: Instant.Span = now - duties.heartbeatDue
            duties.quorumCheckDue = duties.quorumCheckDue + lateness
            duties.transferDeadline = duties.transferDeadline + lateness
        } else if !cluster.voters.isOnly(id) {
            let lateness: Instant.Span = now - timer.deadline
            guard lateness.nanoseconds > configuration.heartbeatInterval.nanoseconds / Self.timerSlackDivisor else { return }
            // The leader's messages may still be in a socket, or the leader may have been paused too.
            timer.postponeOnce(until: now + min(lateness, configuration.electionTimeout))
        }
    }

    /// To be called at the end of each turn.
    ///
    /// - Parameter syncing: how much of the turn went into syncs. On shared storage, another member's sync may wait for one more.
    public mutating func discountTurn(began: Instant, ended: Instant, syncing: Instant.Span) {
        let interval: Int64 = configuration.heartbeatInterval.nanoseconds
        let delay = Instant.Span(nanoseconds: (ended - began).nanoseconds - interval)
        guard delay.nanoseconds > 0 else { return }
        let slowSync = Instant.Span(nanoseconds: max(0, syncing.nanoseconds - interval))
        let allowance: Instant.Span = min(slowSync, configuration.electionTimeout)
        if role == .leader {
            duties.quorumAllowance = max(duties.quorumAllowance, allowance)
            return
        }
        timer.postpone(by: delay)
        // The voters begin their syncs only after the candidate has finished its own.
        if slowSync.nanoseconds > 0 { timer.runNoEarlier(than: ended + (role == .candidate ? syncing : allowance)) }
    }

    /// This leader has sent nothing for so long that it may have been replaced. Responses that were waiting for it prove nothing, so it
    /// starts a round of heartbeats, and takes no proposal until a quorum has answered that round.
    public mutating func reconfirmLeadership(afterStall stall: Instant.Span, now: Instant) {
        guard role == .leader else { return }
        reads.startRound()
        duties.unconfirmedRound = reads.round
        for position in peers.progress.indices {
            peers.progress[position].heardAt = peers.progress[position].heardAt.map { min(now, $0 + stall) }
        }
    }

    /// See ``reconfirmLeadership(afterStall:now:)``.
    public var awaitsReconfirmation: Bool { duties.unconfirmedRound != nil }
}
