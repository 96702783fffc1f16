import Bytes
import EtcdAPI
import Host

/// Serves `wait=true`. A watch shows which revisions have touched the path, and lookups before and after each show what happened.
final class V2Wait {
    private static let backoff: Backoff = Backoff(first: .milliseconds(50), longest: .milliseconds(500))
    /// A watch does not report when its history has ended. etcd sends history every 100 ms.
    private static let historyPatience: Instant.Span = .milliseconds(250)
    /// A wait that is further behind than etcd's history is long may read only so much in search of its first event.
    private static let replayLimit: (revisions: Int64, bytes: Int) = (1_000, 4 << 20)
    /// What the two lookups of a node count against that.
    private static let lookupBytes: Int = 64 << 10

    private let request: V2KeysRequest
    private let history: V2SharedLookups
    private let hints: V2Hints
    private let session: V2Session
    private let transport: any V2Transport
    private var path: V2Path { request.path }
    private var waitIndex: Int64 { Int64(min(request.waitIndex, 1 << 62)) }

    /// From when the request arrived.
    private var start: ResponseHeader?
    private var watchers: V2Watchers
    private var changes: V2ChangedKeys
    private var hasBegun: Bool = false
    private var isReceiving: Bool = false
    /// Since the last event.
    private var failures: Int = 0
    private var replayedBytes: Int = 0
    /// The watch is open only to learn the compact revision.
    private var isCompacted: Bool = false
    /// Held back until it is known to be the only event of its revision.
    private var pending: (event: V2Event, time: Int64)?

    init(
        _ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport, _ history: V2SharedLookups, _ hints: V2Hints
    ) {
        (self.request, self.session, self.transport, self.history, self.hints) = (request, session, transport, history, hints)
        (watchers, changes) = (V2Watchers(request, session.layout), V2ChangedKeys(request, session.layout))
    }

    // MARK: The watch

    /// Also after a failure. The lookups renew the login, and find out what the user may watch.
    func open() {
        guard transport.isClientWaiting else { return }
        isCompacted = false
        let isSerializable: Bool = !transport.hasLeader
        session.lookUp(path, isSerializable: isSerializable, needsValue: false, else: fail) { [self] now in
            let first: ResponseHeader = start ?? now.header
            // Revisions of a restored cluster mean something else. A member without a leader may merely be behind.
            let isBehind: Bool = now.header.revision < max(first.revision, changes.newest)
            guard first.clusterId == now.header.clusterId, !isBehind else {
                return isSerializable ? fail(V3Error(.noLeader)) : transport.abort()
            }
            if exchange(&start, with: first) == nil {
                (changes.arrival, changes.knownVersion) = (first.revision, waitIndex - 1)
                changes.advance(to: waitIndex == 0 ? first.revision + 1 : waitIndex)
            }
            if pending == nil, changes.isUnchanged(now) { changes.advance(to: now.header.revision + 1) }
            guard changes.next <= now.header.revision else { return watch(now, since: now) }
            if !hasBegun, hints.outdatedWaits[V2Hints.Wait(request, from: waitIndex)] != nil { return askToReadAgain() }
            session.lookUp(path, at: max(1, changes.next - 1), isSerializable: isSerializable, needsValue: false) {
                [self] error in
                guard error.is(.compacted) else { return fail(error) }
                isCompacted = true
                watch(now, since: now)
            } _: { [self] then in
                watch(now, since: then)
            }
        }
    }

    private func watch(_ now: V2Lookup, since then: V2Lookup) {
        if !isCompacted { changes.knownVersion = then.node?.modified }
        let from: Int64 = isCompacted ? max(1, changes.next - 1) : changes.next
        transport.openWatch(watchers.requests(from: from, now, since: then), token: session.login?.token)
        receive()
    }

    private func receive() {
        transport.nextWatchResponse { [self] result in
            isReceiving = false
            switch result {
            case .success(let response): take(response)
            case .failure(let error): fail(error)
            }
        }
    }

    private func take(_ response: WatchResponse) {
        if response.compactRevision > 0 { return isCompacted ? resume(after: min(response.compactRevision, 1 << 62)) : open() }
        if response.canceled {
            let error: V3Error = V3Error(cancelling: response.cancelReason)
            return error.isDenial && watchers.narrow() ? open() : fail(error)
        }
        guard !isCompacted else { return receive() }
        // Members number the watchers of a stream from 0.
        guard (0..<Int64(watchers.ownCount)).contains(response.watchId) else {
            let expiring: [Event] = response.events.filter { $0.kv?.value == V2Layout.expiring }
            guard let key = expiring.first?.kv?.key, let directory = session.layout.parse(key)?.path, directory.contains(path)
            else { return awaitEvents() }
            watchers.watched = directory
            return open()
        }
        if response.events.isEmpty, !response.created, pending == nil, let revision = response.header?.revision {
            changes.advance(to: revision + 1)
        }
        changes.take(response, ignoring: watchers.ignoredKey)
        if let error = transport.hold(heldBytes) { return fail(error) }
        guard mayReplay(response.events.reduce(changes.heldBytes) { $0 + ($1.kv?.value.count ?? 0) }) else {
            return askToReadAgain()
        }
        examineEvents()
    }

    /// Clients wait for a lock from its holder's index, however old that is.
    private func resume(after compacted: Int64) {
        session.lookUp(path, at: compacted, isSerializable: !transport.hasLeader, needsValue: false, else: fail) {
            [self] oldest in
            guard pending == nil, changes.isUnchanged(oldest) else { return askToReadAgain(oldestIndex: compacted + 1) }
            changes.advance(to: compacted + 1)
            open()
        }
    }

    private func fail(_ error: V3Error) {
        let renewsLogin: Bool = error.wantsLogin && session.hasUser
        let passes: Bool =
            error.isTemporary || error.is(.futureRevision) || error.is(.compacted)
            || error.exceedsLimit && error.code == .resourceExhausted
        guard start != nil, passes || renewsLogin else { return finish(V2Error(error)) }
        if renewsLogin { session.forgetLogin() }
        later(open)
    }

    private func later(_ body: @escaping () -> Void) {
        transport.after(Self.backoff.delay(failures), body)
        failures += 1
    }

    // MARK: Events

    private var isFarBehind: Bool { changes.isInPast && changes.arrival - waitIndex >= Self.replayLimit.revisions }
    private var heldBytes: Int { changes.heldBytes + (pending?.event.valueBytes ?? 0) }

    /// Once the head has been sent, the replay goes on, and only the client's next attempt is refused.
    private func mayReplay(_ bytes: Int) -> Bool {
        guard isFarBehind, pending == nil else { return true }
        defer { replayedBytes += bytes }
        guard replayedBytes > Self.replayLimit.bytes else { return true }
        hints.outdatedWaits[V2Hints.Wait(request, from: waitIndex)] = ()
        return hasBegun
    }

    private func examineEvents() {
        while let step = changes.step() {
            switch step {
            case .examine(let changed): return examine(changed, at: changes.next)
            case .revisionEnded: if let (event, time) = pending.take() { return send(event, at: time) }
            }
        }
        awaitEvents()
    }

    private func examine(_ changed: V2Path, at revision: Int64) {
        history.lookUp(changed, at: revision, session, else: fail) { [self] after in
            history.lookUp(changed, at: revision - 1, session, else: fail) { [self] before in
                // Directories below the path have watch events of their own.
                let difference: V2Difference = V2Difference(
                    from: before, to: after, at: revision, outermost: changed == path ? 0 : changed.depth)
                // Many waits may be about to write the same large values.
                if let error = transport.hold(heldBytes + (difference.event?.valueBytes ?? 0)) ?? transport.hold(heldBytes) {
                    return error.isTemporary ? later { [self] in examine(changed, at: revision) } : fail(error)
                }
                changes.markExamined(changed, withDescendants: difference.coversDescendants)
                guard let event = difference.event, let node = event.node, isReported(node, before) else {
                    return mayReplay(Self.lookupBytes) ? examineEvents() : askToReadAgain()
                }
                // The TTLs are those of the time of the write.
                var time: Int64 = transport.wallTime
                if let end = node.expiration, let ttl = after.target.attributes.ttl {
                    time = end - min(max(0, ttl), end / 1_000) * 1_000
                }
                if pending != nil || request.isRecursive && difference.changesDescendants {
                    return sendOneOfMany(event, at: time)
                }
                if request.streams || !request.isRecursive || changed == path && difference.coversDescendants {
                    return send(event, at: time)
                }
                pending = (event, time)
                examineEvents()
            }
        }
    }

    /// A directory above the path counts if the path went with it, and in etcd's history in any case.
    private func isReported(_ node: V2Node, _ before: V2Lookup) -> Bool {
        node.path.depth >= path.depth || before.expired == nil && before.target.exists || changes.isInPast && node.isDirectory
    }

    // MARK: The response

    /// Error 401 is possible only before the head, so the head waits while history may still call for that error.
    private func awaitEvents() {
        isReceiving = true
        if !hasBegun, isFarBehind || request.isRecursive && changes.isInPast {
            transport.after(Self.historyPatience) { [self] in if isReceiving { begin() } }
        } else {
            begin()
        }
        receive()
    }

    private func begin() { if let start, !exchange(&hasBegun, with: true) { transport.begin(V2Response(200, start)) } }

    private func send(_ event: V2Event, at time: Int64) {
        (failures, replayedBytes) = (0, 0)
        begin()
        transport.write(event.line(at: time))
        if request.streams { transport.whenWritable(examineEvents) } else { transport.end() }
    }

    /// A client continues after the index of its event, and would miss the rest of the revision. If it is too late for error 401,
    /// the event gets the previous index, so that the client's next wait gets that error.
    private func sendOneOfMany(_ event: V2Event, at time: Int64) {
        guard hasBegun else { return askToReadAgain() }
        hints.outdatedWaits[V2Hints.Wait(request, from: changes.next)] = ()
        var event: V2Event = event
        event.node?.modified = changes.next - 1
        transport.write(event.line(at: time))
        transport.end()
    }

    /// python-etcd waits for the in-order key before its own, and would repeat that wait forever after error 401.
    private func sendCurrentState() {
        session.lookUp(path, else: fail) { [self] now in
            var node: V2Node = now.node ?? V2Node(path: path, modified: 0, created: 0)
            if node.value == nil { node.modified = now.header.revision }
            send(V2Event(now.node == nil ? .delete : .set, node), at: transport.wallTime)
        }
    }

    private func askToReadAgain(oldestIndex: Int64? = nil) {
        if !request.isRecursive, !request.streams, path.names.last.flatMap(V2Append.number) != nil { return sendCurrentState() }
        let index: Int64 = max(changes.arrival, changes.newest)
        finish(
            V2Error(
                .historyCleared, "the requested history has been cleared [\(oldestIndex ?? index + 1)/\(waitIndex)]", index: index
            ))
    }

    /// Clients would take an error after the head for an event. They get it when they wait again.
    private func finish(_ error: V2Error) { if hasBegun { transport.abort() } else { transport.respond(error.response) } }
}

extension V2Event {
    fileprivate var valueBytes: Int { (node?.value?.count ?? 0) + (previous?.value?.count ?? 0) }
}

extension V3Error {
    /// Members wrap the error with which they refuse a watcher in a text of their own.
    fileprivate init(cancelling reason: String) {
        let known: [EtcdError] = [.permissionDenied, .invalidAuthToken, .userEmpty, .authOldRevision]
        self = known.first { reason.contains($0.message) }.map(V3Error.init) ?? V3Error(.aborted, reason)
    }
}
