import Host
import Raft

extension PeerLinks {
    mutating func advanceReader(_ kind: StreamKind, to now: Instant, _ effects: inout [LinkEffect]) {
        guard let due = readers[kind.rawValue].nextWake(limits), due <= now else { return }
        let attempt = readers[kind.rawValue].attempt
        switch readers[kind.rawValue].state {
        case .waiting: dial(kind, now: now, &effects)
        case .dialing:
            effects.append(.hangUp(kind, attempt: attempt))
            dialFailed(kind, attempt: attempt, .connection(LinkLimits.timedOut), now: now, &effects)
            deactivate("failed to dial \(kind.title): \(LinkLimits.timedOut)", isSilent: true, &effects)
        case .reading where now - due > LinkLimits.timerSlack && readers[kind.rawValue].graceEnd == nil:
            // This process was not running, and the peer may not have been either.
            readers[kind.rawValue].graceEnd = now + limits.linkHeartbeat
        case .reading:
            effects.append(.hangUp(kind, attempt: attempt, lost: LinkLimits.timedOut))
            readerLost(kind, attempt: attempt, failure: .connection(LinkLimits.timedOut), now: now, &effects)
            deactivate("failed to read \(kind.title): \(LinkLimits.timedOut)", isSilent: true, &effects)
        case .stopped: break
        }
    }

    private mutating func dial(_ kind: StreamKind, now: Instant, _ effects: inout [LinkEffect]) {
        guard let url = picker.current else {
            readers[kind.rawValue].state = .waiting(until: now + limits.slowestRedial, since: now)
            return
        }
        let attempt = nextNumber()
        readers[kind.rawValue].attempt = attempt
        readers[kind.rawValue].state = .dialing(since: now, url: url)
        effects.append(.dial(kind, attempt: attempt, url: url))
    }

    /// The peer has answered: messages follow.
    public mutating func dialed(_ kind: StreamKind, attempt: UInt64, now: Instant, _ effects: inout [LinkEffect]) {
        guard attempt == readers[kind.rawValue].attempt, case .dialing = readers[kind.rawValue].state else { return }
        readers[kind.rawValue].state = .reading(lastRead: now)
        readers[kind.rawValue].graceEnd = nil
        readers[kind.rawValue].failures = 0
        readers[kind.rawValue].openedAt = now
        exit.streamOpened()
        activate(now: now, &effects)
    }

    public mutating func dialFailed(
        _ kind: StreamKind, attempt: UInt64, _ failure: PeerFailure, now: Instant, _ effects: inout [LinkEffect]
    ) {
        guard attempt == readers[kind.rawValue].attempt, case .dialing(let since, let url) = readers[kind.rawValue].state else {
            return
        }
        readers[kind.rawValue].failures += 1
        readers[kind.rawValue].wait(from: now, since: since, limits)
        // A starting peer accepts requests before it knows the members, and refuses their streams until then.
        let hasResponded = if case .refused = failure { true } else { false }
        noteFailure(
            failure, of: url, "failed to dial \(kind.title)", deactivates: !hasResponded && beganWhileActive(attempt), &effects)
        exit.dialFailed(url, failure)
        reportIfDown(&effects)
    }

    /// Bytes have come on a dialed stream.
    public mutating func read(_ kind: StreamKind, attempt: UInt64, now: Instant) {
        guard attempt == readers[kind.rawValue].attempt, case .reading = readers[kind.rawValue].state else { return }
        readers[kind.rawValue].state = .reading(lastRead: now)
        readers[kind.rawValue].graceEnd = nil
    }

    /// To be called for each read of the append stream. Returns whether one append has been arriving for long, as on a slow link.
    public mutating func isAppendSlow(isComplete: Bool, now: Instant) -> Bool {
        partialAppendSince = isComplete ? nil : partialAppendSince ?? now
        return partialAppendSince.map { now - $0 >= LinkLimits.noticeableDelay } ?? false
    }

    /// The peer posts such a message only if it has no message stream. So one that is still open here has broken unnoticed, and the
    /// peer's writes could not be fenced until its read timeout.
    public mutating func receivedPost(_ message: Message, now: Instant, _ effects: inout [LinkEffect]) {
        let reader: StreamReader = readers[StreamKind.message.rawValue]
        guard message.kind != .append, case .reading(let lastRead) = reader.state, now - lastRead >= LinkLimits.noticeableDelay
        else {
            return
        }
        let reason: String = "the peer no longer uses the stream"
        effects.append(.hangUp(.message, attempt: reader.attempt, lost: reason))
        readerLost(.message, attempt: reader.attempt, failure: .connection(reason), now: now, &effects)
    }

    /// A dialed stream has ended.
    ///
    /// - Parameter failure: nil when the peer ended it in order, as it does when it gets a newer one or stops.
    public mutating func readerLost(
        _ kind: StreamKind, attempt: UInt64, failure: PeerFailure?, now: Instant, _ effects: inout [LinkEffect]
    ) {
        guard attempt == readers[kind.rawValue].attempt, case .reading = readers[kind.rawValue].state else { return }
        // A peer that closes every stream at once must not cause a tight loop.
        let hasLasted = readers[kind.rawValue].openedAt.map { now - $0 >= limits.redial } ?? false
        readers[kind.rawValue].quickRedials = hasLasted ? LinkLimits.quickRedials[...] : []
        readers[kind.rawValue].wait(from: now, since: nil, limits)
        deactivate("failed to read \(kind.title): \(failure?.description ?? "the stream was closed")", &effects)
        reportIfDown(&effects)
    }

    /// A stream that is still up, in either direction, shows that the refusals come from a firewall or a proxy.
    mutating func reportIfDown(_ effects: inout [LinkEffect]) {
        guard !writers.contains(where: { $0.attached != nil }), !readers.contains(where: \.isReading) else { return }
        if exit.takeReport(urls: picker.urls) { effects.append(.down) }
    }

    /// There is a reason to believe that a dial succeeds now: what waits longer than the shortest time is cut short.
    mutating func redialSoon(now: Instant) {
        for kind in StreamKind.allCases {
            guard case .waiting(let until, let since) = readers[kind.rawValue].state else { continue }
            let soon = max(now, (since ?? now) + limits.redial)
            readers[kind.rawValue].failures = 0
            readers[kind.rawValue].state = .waiting(until: min(until, soon), since: since)
        }
    }
}
