import Host

/// Remaining times, written down now and then, so that a change of leaders does not give every lease its whole time again.
///
/// etcd writes them every five minutes, so that an election gives shorter leases their whole time. Here the pace follows the time
/// granted: the first is due after two fifths of it, which a client that renews every third, as etcd's own does, never lets come;
/// from then on every eighth, for the lease is evidently left to end. Neither within a second, nor later than after five minutes.
///
/// A renewal after a checkpoint has to wait for a log entry. So once a client has renewed later than that, the first checkpoint moves
/// behind its renewals.
extension LeaseTable {
    static let shortestCheckpointInterval = Instant.Span.seconds(1)
    static let longestCheckpointInterval = Instant.Span.seconds(5 * 60)

    /// When to look for due checkpoints next, like ``nextRevocation``.
    public var nextCheckpoint: Instant? { isLeading && writesCheckpoints ? checkpoints.min?.at : nil }

    /// Remaining seconds to write down now, at most `limit` leases, earliest first. Each must be proposed at once, or else passed to
    /// ``withdrawCheckpoint(of:)``; so must those of the next two functions.
    public mutating func dueCheckpoints(now: Instant, limit: Int) -> [(id: Int64, remainingTTL: Int64)] {
        guard isLeading, writesCheckpoints else { return [] }
        var due: [(id: Int64, remainingTTL: Int64)] = []
        while due.count < limit, let first = checkpoints.min, first.at <= now {
            _ = checkpoints.popMin()
            guard let place = places[first.id], leases[place].queuedCheckpoint == first.at else { continue }
            leases[place].queuedCheckpoint = nil
            guard let at = leases[place].checkpoint else { continue }
            // Renewed since it was queued, it takes its turn where it belongs now.
            if at > now {
                scheduleCheckpoint(at: place, due: at)
            } else if let item = checkpoint(at: place, now: now) {
                due.append(item)
            }
        }
        return due
    }

    /// Before another member takes over the lead: what is left of at most `limit` leases whose clients are not about to renew them.
    public mutating func checkpointsBeforeHandover(now: Instant, limit: Int) -> [(id: Int64, remainingTTL: Int64)] {
        guard isLeading, writesCheckpoints else { return [] }
        var written: [(id: Int64, remainingTTL: Int64)] = []
        for place in leases.indices where written.count < limit {
            guard leases[place].remainingTTL > 0 || leases[place].firstCheckpoint.map({ $0 <= now }) ?? false else { continue }
            if let item = checkpoint(at: place, now: now) { written.append(item) }
        }
        return written.sorted { $0.id < $1.id }
    }

    /// The checkpoints that these leases have, to be written once more. Leases that were renewed meanwhile have none.
    public mutating func repeatedCheckpoints(of ids: [Int64]) -> [(id: Int64, remainingTTL: Int64)] {
        ids.compactMap { id in
            guard let place = places[id], leases[place].remainingTTL > 0, !leases[place].isClearing else { return nil }
            leases[place].unappliedCheckpoints += 1
            return (id, leases[place].remainingTTL)
        }
    }

    /// A checkpoint that was handed out did not enter the log.
    public mutating func withdrawCheckpoint(of id: Int64) {
        if let place = places[id], leases[place].unappliedCheckpoints > 0 { leases[place].unappliedCheckpoints -= 1 }
    }

    /// The first `count` of ``dueClears`` are in the log.
    public mutating func proposedClears(count: Int) { dueClears = count < dueClears.count ? dueClears.dropFirst(count) : [] }

    /// Applies a checkpoint: the seconds a later leader grants; 0 stands for the whole time again. Unknown leases are skipped.
    public mutating func applyCheckpoint(_ id: Int64, remainingTTL: Int64) {
        guard let place = places[id] else { return }
        setRemaining(at: place, remainingTTL)
        if storesRemainingTTL { store(leases[place]) }
        guard isLeading else { return }
        guard remainingTTL <= 0 else {
            leases[place].unappliedCheckpoints = max(0, leases[place].unappliedCheckpoints - 1)
            return
        }
        // Otherwise this is an earlier clear, and the one that renewals wait for is still to come.
        if leases[place].unappliedCheckpoints == 0 {
            if leases[place].isAwaited { unblocked.append(id) }
            leases[place].isClearing = false
            leases[place].isAwaited = false
        }
        // Its time went on passing here: it is written down again as soon as may be.
        guard let first = leases[place].firstCheckpoint else { return }
        scheduleCheckpoint(at: place, due: min(first, leases[place].checkpoint ?? first))
    }

    /// What is left of a lease now, if that is worth writing down, and when to look at it again.
    private mutating func checkpoint(at place: Int, now: Instant) -> (id: Int64, remainingTTL: Int64)? {
        guard let expiry = leases[place].expiry, expiry > now else {
            leases[place].checkpoint = nil
            return nil
        }
        let left = LeaseTable.wholeSeconds((expiry - now).nanoseconds)
        scheduleCheckpoint(at: place, due: now + leases[place].laterCheckpointInterval)
        // Extended by a new leader it may have more left than the log says, which must not add up over elections.
        guard left < min(leases[place].ttl, leases[place].secondsLeft), !leases[place].isClearing else { return nil }
        leases[place].unappliedCheckpoints += 1
        return (leases[place].id, left)
    }

    mutating func scheduleCheckpoint(at place: Int, due: Instant) {
        guard let expiry = leases[place].expiry, due < expiry else {
            leases[place].checkpoint = nil
            return
        }
        leases[place].checkpoint = due
        // Queued earlier already, it will be queued anew when it surfaces.
        if leases[place].queuedCheckpoint.map({ due < $0 }) ?? true {
            leases[place].queuedCheckpoint = due
            checkpoints.insert(Deadline(at: due, id: leases[place].id))
        }
    }

    /// A new leader does not know which leases are still renewed, and may not last for two fifths of their time.
    mutating func scheduleAllCheckpoints(now: Instant) {
        checkpoints = DeadlineQueue()
        for place in leases.indices {
            let lease = leases[place]
            let due = now + lease.laterCheckpointInterval
            leases[place].checkpoint = lease.expiry.map { due < $0 } ?? false ? due : nil
        }
        rebuildCheckpoints()
    }

    /// Queues every lease at its next checkpoint, and drops what is left of leases that are gone.
    mutating func rebuildCheckpoints() {
        for place in leases.indices { leases[place].queuedCheckpoint = leases[place].checkpoint }
        checkpoints = DeadlineQueue(
            leases.compactMap { lease in lease.checkpoint.map { Deadline(at: $0, id: lease.id) } })
    }
}

extension LeaseTable.Lease {
    /// After a grant or a renewal.
    var firstCheckpointInterval: Instant.Span {
        let usual = interval(2, 5)
        guard longestRenewalGap >= usual else { return usual }
        let gap = min(longestRenewalGap, LeaseTable.longestCheckpointInterval)
        let later = Instant.Span(nanoseconds: gap.nanoseconds + laterCheckpointInterval.nanoseconds)
        return min(later, LeaseTable.longestCheckpointInterval)
    }

    /// After a checkpoint or an election.
    var laterCheckpointInterval: Instant.Span { interval(1, 8) }

    /// The grant or renewal that its end follows from; nil where it does not end.
    var began: Instant? {
        expiry.map { Instant(nanoseconds: $0.nanoseconds - min(UInt64(boundedTTL) * 1_000_000_000, $0.nanoseconds)) }
    }

    var firstCheckpoint: Instant? { began.map { $0 + firstCheckpointInterval } }

    private var boundedTTL: Int64 { max(0, min(ttl, LeaseTable.largestTTL)) }

    private func interval(_ numerator: Int64, _ denominator: Int64) -> Instant.Span {
        let part = Instant.Span.milliseconds(boundedTTL * 1000 / denominator * numerator)
        return max(LeaseTable.shortestCheckpointInterval, min(LeaseTable.longestCheckpointInterval, part))
    }
}
