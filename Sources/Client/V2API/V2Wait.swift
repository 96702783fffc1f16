import Bytes
import DequeModule
import EtcdAPI
import Host

/// Serves `wait=true`. A watch shows which revisions have touched the path, and lookups before and after each show what happened.
final class V2Wait {
    private static let backoff: Backoff = Backoff(first: .milliseconds(50), longest: .milliseconds(500))

    private let request: V2KeysRequest
    private let history: V2SharedLookups
    private let session: V2Session
    private let transport: any V2Transport
    private var path: V2Path { request.path }

    /// From when the request arrived.
    private var start: ResponseHeader?
    /// The first revision that has not been examined.
    private var next: Int64 = 0
    /// The path or a directory above it. Only events of one watcher arrive in order, so it covers every directory that matters.
    private var watched: V2Path
    private var hasBegun: Bool = false
    /// Since the last event.
    private var failures: Int = 0
    /// The watch is open only to learn the compact revision.
    private var isCompacted: Bool = false
    /// Without their values.
    private var events: Deque<(key: [UInt8], revision: Int64, isDeletion: Bool)> = []
    private var eventBytes: Int = 0
    /// What has been examined of the last revision: a node, or a directory that is gone with all in it.
    private var examined: (revision: Int64, path: V2Path, isTree: Bool)?

    init(_ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport, _ history: V2SharedLookups) {
        self.history = history
        (self.request, self.session, self.transport, watched) = (request, session, transport, request.path)
    }

    // MARK: The watch

    /// Also after a failure. The lookups renew the login, and find out what the user may watch.
    func open() {
        guard transport.isClientWaiting else { return }
        (events, isCompacted) = ([], false)
        let isSerializable: Bool = !transport.hasLeader
        session.lookUp(path, isSerializable: isSerializable, needsValue: false, else: fail) { [self] now in
            let first: ResponseHeader = start ?? now.header
            // Revisions of a restored cluster mean something else. A member without a leader may merely be behind.
            let isBehind: Bool = now.header.revision < max(first.revision, examined?.revision ?? 0)
            guard first.clusterId == now.header.clusterId, !isBehind else {
                return isSerializable ? fail(V3Error(.noLeader)) : transport.abort()
            }
            if start == nil { next = request.waitIndex == 0 ? first.revision + 1 : Int64(min(request.waitIndex, 1 << 62)) }
            start = first
            guard next <= now.header.revision else { return watch(now, since: now) }
            session.lookUp(path, at: max(1, next - 1), isSerializable: isSerializable, needsValue: false) { [self] error in
                guard error.is(.compacted) else { return fail(error) }
                // A file that has not changed since needs no history.
                if let file = now.node, !file.isDirectory, file.modified < next {
                    next = now.header.revision + 1
                } else {
                    isCompacted = true
                }
                watch(now, since: now)
            } _: { [self] then in
                watch(now, since: then)
            }
        }
    }

    private func watch(_ now: V2Lookup, since then: V2Lookup) {
        let layout: V2Layout = session.layout
        let above: [Int] = Array(1..<max(1, watched.depth)).filter { now.mayAccess(.directory, atDepth: $0) }
        let unstable: Int? = above.first { depth in
            let (old, new): (StoredNode, StoredNode) = (then.levels[depth], now.levels[depth])
            let mayHaveChanged: Bool = next <= now.header.revision && new[.directory] == nil
            return new.hasTTL || mayHaveChanged || old[.directory]?.modRevision != new[.directory]?.modRevision
        }
        watched = watched.ancestor(atDepth: unstable ?? watched.depth)
        let first: V2Layout.Part = now.mayAccess(.value, atDepth: watched.depth) ? .value : .directory
        let needsTree: Bool = request.isRecursive || watched != path
        let end: [UInt8] = needsTree ? layout.end(of: watched) : layout.key(path, .attributes) + [0]
        let from: Int64 = isCompacted ? max(1, next - 1) : next
        let own: WatchCreateRequest = WatchCreateRequest(
            key: layout.key(watched, first), rangeEnd: end, startRevision: from, progressNotify: true, fragment: true)
        // These report a directory that gets a TTL.
        let others: [WatchCreateRequest] = above.filter { $0 < watched.depth && !isCompacted }.map {
            WatchCreateRequest(key: layout.key(path.ancestor(atDepth: $0), .directory), startRevision: from, filters: [.nodelete])
        }
        transport.openWatch(([own] + others).map { WatchRequest(requestUnion: .createRequest($0)) }, token: session.login?.token)
        receive()
    }

    private func receive() {
        transport.nextWatchResponse { [self] result in
            switch result {
            case .success(let response): take(response)
            case .failure(let error): fail(error)
            }
        }
    }

    private func take(_ response: WatchResponse) {
        if response.compactRevision > 0 {
            guard isCompacted else { return open() }
            let cause: String = "the requested history has been cleared [\(response.compactRevision + 1)/\(next)]"
            return finish(V2Error(.historyCleared, cause, index: start?.revision ?? 0))
        }
        if response.canceled { return fail(V3Error(cancelling: response.cancelReason)) }
        guard !isCompacted else { return receive() }
        if let start, !exchange(&hasBegun, with: true) { transport.begin(V2Response(200, start)) }
        // Members number the watchers of a stream from 0.
        guard response.watchId == 0 else {
            let expiring: [Event] = response.events.filter { $0.kv?.value == V2Layout.expiring }
            guard let key = expiring.first?.kv?.key, let directory = session.layout.parse(key)?.path else { return receive() }
            watched = directory
            return open()
        }
        if response.events.isEmpty, !response.created, let revision = response.header?.revision { next = max(next, revision + 1) }
        events = Deque(response.events.compactMap { event in event.kv.map { ($0.key, $0.modRevision, event.type == .delete) } })
        eventBytes = events.reduce(0) { $0 + $1.key.count + 64 }
        if let error = transport.hold(eventBytes) { return fail(error) }
        examineEvents()
    }

    private func fail(_ error: V3Error) {
        let renewsLogin: Bool = error.wantsLogin && session.hasUser
        guard start != nil, error.isTemporary || error.is(.futureRevision) || renewsLogin else { return finish(V2Error(error)) }
        if renewsLogin { session.forgetLogin() }
        later(open)
    }

    private func later(_ body: @escaping () -> Void) {
        transport.after(Self.backoff.delay(failures), body)
        failures += 1
    }

    /// Clients would take an error after the head for an event. They get it when they wait again.
    private func finish(_ error: V2Error) { if hasBegun { transport.abort() } else { transport.respond(error.response) } }

    // MARK: Events

    private func examineEvents() {
        while let (key, revision, isDeletion) = events.popFirst() {
            guard let (changed, part) = session.layout.parse(key) else { continue }
            if let examined, examined.revision == revision,
                examined.isTree ? examined.path.contains(changed) : examined.path == changed
            {
                continue
            }
            next = max(next, revision)
            let isAbove: Bool = changed.depth < path.depth && changed.contains(path)
            let isOfNode: Bool = part == .value || part == .attributes || (part == .directory && isDeletion)
            guard isOfNode, isAbove ? isDeletion : covers(changed, at: revision) else { continue }
            return examine(isAbove ? path : changed, at: revision)
        }
        receive()
    }

    /// etcd reports hidden nodes from its history, but not as they change.
    private func covers(_ changed: V2Path, at revision: Int64) -> Bool {
        changed == path || request.isRecursive && path.contains(changed) && (isPast(revision) || !changed.isHidden(below: path))
    }

    private func isPast(_ revision: Int64) -> Bool { revision <= start?.revision ?? 0 }

    private func examine(_ changed: V2Path, at revision: Int64) {
        history.lookUp(changed, at: revision, session, else: fail) { [self] after in
            history.lookUp(changed, at: revision - 1, session, else: fail) { [self] before in
                let event: V2Event? = V2Event(from: before, to: after, at: revision)
                // Many waits may be about to write the same large values.
                let valueBytes: Int = (event?.node?.value?.count ?? 0) + (event?.previous?.value?.count ?? 0)
                if let error = transport.hold(eventBytes + valueBytes) ?? transport.hold(eventBytes) {
                    return error.isTemporary ? later { [self] in examine(changed, at: revision) } : fail(error)
                }
                let gone: V2Path? = after.levels[after.reach].exists ? nil : changed.ancestor(atDepth: after.reach)
                examined = (revision, gone ?? changed, gone != nil)
                next = max(next, revision + 1)
                guard let event, let node = event.node, isReported(node.path, before, at: revision) else {
                    return examineEvents()
                }
                // The TTLs are those of the time of the write.
                let attributes: V2Attributes = after.target.attributes
                let written: Int64? = node.expiration.map { $0 - min(max(0, attributes.ttl ?? 0), $0 / 1_000) * 1_000 }
                failures = 0
                transport.write(event.line(at: written ?? transport.wallTime))
                if request.streams { transport.whenWritable(examineEvents) } else { transport.end() }
            }
        }
    }

    /// A directory above the path counts if the path went with it, and in etcd's history in any case.
    private func isReported(_ changed: V2Path, _ before: V2Lookup, at revision: Int64) -> Bool {
        guard changed.depth < path.depth else { return covers(changed, at: revision) }
        let existed: Bool = before.reach > path.depth || before.reach == path.depth && before.levels[path.depth].exists
        return existed || isPast(revision) && before.levels[changed.depth].kind == .directory
    }
}

extension V2Event {
    /// What a revision did to a path or to a directory above it. nil for a refresh, and for changes that v2 clients cannot see.
    fileprivate init?(from before: V2Lookup, to after: V2Lookup, at revision: Int64) {
        if after.node != nil {
            guard (after.target[.value] ?? after.target[.attributes])?.modRevision == revision, !after.target.attributes.isRefresh
            else { return nil }
            self.init(writing: after.target, at: after.path, revision, previous: before.node)
            return
        }
        // A directory without a key of its own merely ends with its last child.
        let hadKey: (Int) -> Bool = {
            before.levels[$0].exists && (before.levels[$0][.value] ?? before.levels[$0][.directory]) != nil
        }
        guard let depth = (0...before.reach).first(where: { hadKey($0) && !after.levels[$0].exists }) else { return nil }
        let old: StoredNode = before.levels[depth]
        let record: KeyValue? = after.levels[max(0, depth - 1)][.lastDelete]
        let action: Action
        if let file = old[.value] {
            let recorded: Action? =
                record?.modRevision == revision ? Action(rawValue: ByteText(record?.value ?? []).description) : nil
            action = recorded ?? (file.lease == 0 ? .delete : .expire)
        } else {
            action = after.levels[depth].kind == .expired ? .expire : .delete
        }
        self.init(action, removing: old.node(at: before.path.ancestor(atDepth: depth)), at: revision)
    }
}

extension V3Error {
    /// Members wrap the error with which they refuse a watcher in a text of their own.
    fileprivate init(cancelling reason: String) {
        let known: [EtcdError] = [.permissionDenied, .invalidAuthToken, .userEmpty, .authOldRevision]
        self = known.first { reason.contains($0.message) }.map(V3Error.init) ?? V3Error(.aborted, reason)
    }
}
