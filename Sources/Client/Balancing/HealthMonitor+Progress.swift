import Host

// A member can answer its probes and complete no work. On suspicion it gets a linearizable read, and is ejected if that is far slower than the
// reads of another member. Trouble that all members share, such as an election, therefore ejects none of them.
extension HealthMonitor {
    /// The other endpoints are read once a read has waited for so long.
    private static let witnessDelay: Instant.Span = .milliseconds(50)

    /// How much longer a read then has to wait to count as slow. A longer probe timeout means that slower members are acceptable.
    private var leastSlowWait: Instant.Span { max(.milliseconds(100), Instant.Span(nanoseconds: probeTimeout.nanoseconds / 10)) }

    private var readTimeout: Instant.Span { Instant.Span(nanoseconds: 4 * probeTimeout.nanoseconds) }

    /// A large request or response is under way. Event loops repeat this while that lasts.
    public mutating func sawBulkTransfer(_ id: EndpointID, now: Instant) {
        if let index = index(of: id) { entries[index].health.progress.bulkEnd = now + .milliseconds(500) }
    }

    /// A call waits for a response that should be prompt.
    /// - Parameter wait: for how long; nil if the call has ended without a result, as at its client's deadline.
    public mutating func callIsLate(_ id: EndpointID, by wait: Instant.Span?, now: Instant) {
        guard let index = index(of: id) else { return }
        // Calls to a distant cluster are always slow.
        let usual: Int64 = entries.compactMap { $0.health.progress.reads.usualLatency(now: now) }.min()?.nanoseconds ?? 0
        if let wait, wait < min(Instant.Span(nanoseconds: 3 * usual), .seconds(1)) { return }
        entries[index].health.progress.callIsLate(by: wait, now: now)
        settle(now)
    }

    /// The result of ``HealthEffect/read(_:_:isPadded:timeout:)``.
    public mutating func readFinished(_ id: EndpointID, _ result: ReadResult, now: Instant) {
        guard let index = index(of: id) else { return }
        entries[index].health.readFinished(result, timeout: readTimeout, now: now)
        settle(now)
    }

    /// Finds a stalled member without the help of calls, for watches and for tcp mode. A report only ever causes a read, because a host that
    /// was reverted may have a higher term or revision than the members that work.
    mutating func doubtIfBehind(_ report: ProbeReport, at index: Int) {
        let isBehind: Bool = entries.contains { other in
            guard other.id != entries[index].id, other.standing == .serving, let known = other.health.report else { return false }
            return report.revision ?? .max < known.revision ?? 0 || report.raftTerm ?? .max < known.raftTerm ?? 0
                || report.memberID.map(other.heartbeats.silentMembers.contains) == true
        }
        if isBehind { entries[index].health.progress.doubt() }
    }

    // MARK: Comparing

    mutating func compareReads(_ now: Instant) {
        guard entries.contains(where: { $0.health.progress.wantsRead(now: now) }) else { return }
        for index in entries.indices {
            if entries[index].identity.finding == .undisclosed { entries[index].health.endLag(now: now) }
            if !isReadable(entries[index]) { entries[index].health.progress.suspend() }
            if entries[index].health.servesButForLag, !canAwaitRead(entries[index]) { entries[index].health.progress.skipTrial() }
            guard let since = entries[index].health.progress.reads.waitingSince, !entries[index].health.isForeign else {
                continue
            }
            let deadlines: (slow: Instant?, failure: Instant?) = deadlines(for: entries[index], since: since, now)
            let isOverdue: Bool = deadlines.failure.map { $0 <= now } ?? false
            if let slow = deadlines.slow, slow <= now {
                entries[index].health.measureQueue(since: since, now: now)
                let isLong: Bool = now - since >= probeTimeout
                // A lost packet holds up the later probes too, which would look like a full link.
                let isLost: Bool = isLong && entries[index].health.progress.isTestingLargePackets
                if isLost || !entries[index].health.mayBeQueued(since: since, limit: Self.witnessDelay, now: now) {
                    entries[index].health.progress.readIsSlow(isLong: isLong, now: now)
                }
            }
            entries[index].health.readIsOverdue(isOverdue, now: now)
        }
        for index in entries.indices where entries[index].health.progress.hasWorsened() {
            let isNew: Bool = entries[index].health.ejectIfLagging(now: now, settings)
            note(.lagging(entries[index].address, reason: entries[index].health.progress.lag.problem ?? "", isNew: isNew))
        }
        // A slow member is better than none. A stalled one remains a last resort.
        let least: Lag = entries.lazy.filter(\.health.servesButForLag).map(\.health.progress.lag).min() ?? .none
        for index in entries.indices { entries[index].health.toleratedLag = min(least, .slow) }
    }

    private func deadlines(for entry: Entry, since: Instant, _ now: Instant) -> (slow: Instant?, failure: Instant?) {
        let witnesses: [EndpointHealth] = entries.filter { isWitness($0, against: entry) }.map(\.health)
        // A member at the limit would otherwise go in and out of service.
        let least = Instant.Span(nanoseconds: leastSlowWait.nanoseconds / (entry.health.progress.lag == .none ? 1 : 2))
        return (
            witnesses.compactMap {
                $0.progress.reads.slowDeadline(forReadSince: since, electedAt: $0.electedAt, atLeast: least, now: now)
            }.min(),
            witnesses.compactMap { $0.progress.reads.failureDeadline(forReadSince: since, atLeast: probeTimeout, now: now) }.min()
        )
    }

    /// The probes' connection reaches its member over gRPC, and the member claims to have a leader.
    private func isReadable(_ entry: Entry) -> Bool {
        guard settings.identifiesClusters, case .cluster = entry.identity.finding else { return false }
        return entry.health.servesButForLag || entry.health.standing == .ejected
    }

    private func canAwaitRead(_ entry: Entry) -> Bool {
        isReadable(entry) && entries.contains { $0.health.standing == .serving && isWitness($0, against: entry) }
    }

    private func isWitness(_ witness: Entry, against entry: Entry) -> Bool {
        isReadable(witness) && witness.health.report?.memberID != entry.health.report?.memberID
    }

    // MARK: Reading

    mutating func sendReads(_ now: Instant) {
        nextReadEvent = nil
        guard entries.contains(where: { $0.health.progress.wantsRead(now: now) }) else { return }
        for (index, due) in dueReads(now) where due <= now {
            entries[index].health.progress.sendRead(now: now)
            let entry: Entry = entries[index]
            // The witnesses get the same padding, so that a slow link of the proxy's own delays them as much.
            let isPadded: Bool =
                entry.health.progress.lag != .none || entries.contains(where: \.health.progress.isTestingLargePackets)
            want(.read(entry.id, entry.address, isPadded: isPadded, timeout: readTimeout))
        }
        let comparisons: [Instant?] = entries.flatMap { entry -> [Instant?] in
            guard let since = entry.health.progress.reads.waitingSince else { return [] }
            let deadlines: (slow: Instant?, failure: Instant?) = deadlines(for: entry, since: since, now)
            return [deadlines.slow, deadlines.failure, since + probeTimeout]
        }
        nextReadEvent = (dueReads(now).map(\.due) + comparisons.compactMap { $0 }).filter { $0 > now }.min()
    }

    /// The endpoints that need a read, for their own sake or as witnesses.
    private func dueReads(_ now: Instant) -> [(index: Int, due: Instant)] {
        let readable: [Int] = entries.indices.filter { isReadable(entries[$0]) }
        let suspects: [Int] = readable.filter {
            entries[$0].health.progress.reads.waitingSince != nil && entries[$0].health.progress.lag < .stalled
        }
        return readable.compactMap { index in
            let progress: LagDetector = entries[index].health.progress
            guard !progress.reads.isInFlight else { return nil }
            if progress.wantsRead(now: now), readable.count > 1 || progress.lag != .none {
                return (index, progress.reads.pauseEnd)
            }
            let waiting: Instant? = suspects.filter { isWitness(entries[index], against: entries[$0]) }
                .compactMap { entries[$0].health.progress.reads.waitingSince }.min()
            return waiting.map { (index, max($0 + Self.witnessDelay, progress.reads.pauseEnd)) }
        }
    }
}
