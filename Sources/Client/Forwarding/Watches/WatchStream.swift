import Balancing
import Bytes
import EtcdAPI
import Host

/// The I/O of a ``WatchStream``. Only the methods of ``CallOwner`` may enter the stream again.
public protocol WatchTransport: CallOwner {
    func sendToMember(_ bytes: UnsafeRawBufferPointer)
    func sendToClient(_ bytes: UnsafeRawBufferPointer)
    /// More than `bytes` wait for the client, or its connection is short of memory.
    func isBacklogged(over bytes: Int) -> Bool
    /// ``WatchStream/isHoldingRequests`` has become false.
    func requestsWereReleased()
    /// Other clients use the connection of the upstream stream too.
    var sharesConnection: Bool { get }
    /// Opens a second upstream stream, which reports to ``WatchStream/fromSuccessor(_:)`` and ``WatchStream/successorEnded()``.
    func openSuccessor(at id: EndpointID) -> (any SideStream)?
    /// The second stream becomes the upstream stream. The old one has been released.
    func promote(_ successor: any SideStream)
}

/// An upstream watch stream that is no attempt of a client's call.
public protocol SideStream: AnyObject {
    func send(_ messages: UnsafeRawBufferPointer)
    /// Nothing is reported afterwards.
    func close()
}

/// Owns the state of a client's gRPC watch stream: its ``WatchRelay``, its places in shared watches, and its move to another upstream stream.
///
/// Every watcher is first created on the stream's own upstream stream, so a member authorizes it and checks its start revision.
public final class WatchStream {
    /// A backlog at which a watcher leaves its shared watch, and what each shared watcher of the stream adds to that.
    private static let backlogBytes = (base: 1 << 20, perWatcher: 16 << 10)
    /// Requests are small. A longer one passes unread.
    private static let longestRequest = 2 << 20
    private static let repeatDelay = Instant.Span.milliseconds(10)

    var relay = WatchRelay()
    let call: Call
    let loop: WatchLoop
    /// Unowned: it owns the stream, and calls ``close()`` before it goes away.
    unowned let transport: any WatchTransport
    /// nil if the stream shares no watch.
    private let credentials: WatchCredentials?
    private var requests = MessageSplitter(limit: WatchStream.longestRequest)
    var responses: WatchResponseReader
    private var grouped: [Int64: GroupedWatcher] = [:]
    var move: Move?
    var review: Review?
    private var progressTimer: (any LoopTimer)?
    private var repeatTimer: (any LoopTimer)?
    private(set) var isClosed = false
    /// Later upstream streams have to use a connection of the client's own.
    public internal(set) var needsOwnConnection = false
    /// Its place among the loop's streams.
    var number = 0

    public init(_ call: Call, _ loop: WatchLoop, _ transport: any WatchTransport, _ credentials: WatchCredentials) {
        self.call = call
        self.loop = loop
        self.transport = transport
        // A watch outlives its token, but could not be created again without it.
        self.credentials = loop.coalescer == nil || credentials.hasToken ? nil : credentials
        responses = WatchResponseReader(limit: loop.settings.responseBytes)
        if self.credentials != nil { relay.changes = [] }
        loop.opened(self)
    }

    public var canMove: Bool { relay.canMove }
    /// Requests wait in the stream, so the client must not be allowed to send more.
    public var isHoldingRequests: Bool { !relay.held.isEmpty }
    /// The upstream request has to stay open after the client's has ended.
    public var needsRequestStream: Bool { relay.needsRequestStream && requests.keptBytes == 0 }
    public var stateBytes: Int { relay.keptBytes + 256 * grouped.count + (move?.keptBytes ?? 0) }
    /// Of incomplete messages.
    public var bufferedBytes: (requests: Int, responses: Int) { (requests.keptBytes, responses.keptBytes) }

    public func close() {
        guard !exchange(&isClosed, with: true) else { return }
        relay.changes = nil
        progressTimer?.cancel()
        repeatTimer?.cancel()
        dropMove()
        for (_, watcher) in exchange(&grouped, with: [:]).sorted(by: { $0.key < $1.key }) { loop.coalescer?.remove(watcher) }
        loop.closed(self)
    }

    // MARK: The two streams

    /// The call has opened an upstream stream.
    public func memberChanged() {
        dropMove()
        responses = WatchResponseReader(limit: loop.settings.responseBytes)
        if !relay.watchers.isEmpty { loop.review(self) }
        step { $0.moveOn(&$1) }
        settle()
    }

    public func fromClient(_ bytes: UnsafeRawBufferPointer) {
        guard relay.followsRequests || requests.keptBytes > 0 else { return transport.sendToMember(bytes) }
        let floor = call.seenHeader
        var messages = WatchRelay.Output()
        var createsWatcher = false
        do throws(MessageSplitter.Problem) {
            try requests.take(bytes) { message in
                createsWatcher = createsWatcher || message.withoutPrefix.first == Self.creationTag
                relay.fromClient(message, floor: floor, &messages)
            }
        } catch {
            // The member will refuse it.
            relay.stopFollowingRequests(&messages)
            requests.takeKept { messages.toMember.append($0) }
        }
        if createsWatcher { call.tokenWasUsed() }
        send(messages)
        settle()
    }

    private static let creationTag: UInt8 = 1 << 3 | 2

    public func fromMember(_ bytes: UnsafeRawBufferPointer) {
        var problem: WatchRelay.Problem?
        responses.take(bytes) { piece in if problem == nil, !isClosed { problem = take(piece) } }
        guard let problem else {
            call.attempts.succeeded()
            return settle()
        }
        if problem == .tokenRefused { call.retryElsewhere(.open, transport) } else { end(problem) }
    }

    func take(_ piece: WatchResponseReader.Piece) -> WatchRelay.Problem? {
        switch piece {
        case .message(let message):
            var messages = WatchRelay.Output()
            let wasHolding = isHoldingRequests
            do throws(WatchRelay.Problem) {
                try relay.fromMember(message, mayRetryToken: call.anotherMemberMayAcceptToken, &messages)
            } catch { return error }
            if messages.toClient.count > 0, let id = call.endpoint, let header = ResponseHeader(beginning: message) {
                noteRevision(header, from: id)
            }
            send(messages, wasHolding: wasHolding)
        case .beginning(let bytes): step { _ = $0.beginLongResponse(bytes, &$1) }
        case .rest(let bytes, let isLast):
            guard relay.isInLongResponse else { break }
            transport.sendToClient(bytes)
            if isLast { step { $0.endLongResponse(&$1) } }
        case .unreadable(let bytes):
            guard !relay.isTranslated else { return .outOfStep("it is compressed") }
            step { $0.stopFollowingRequests(&$1) }
            transport.sendToClient(bytes)
        }
        return nil
    }

    func end(_ problem: WatchRelay.Problem) { transport.end(.cannotResume(problem.description)) }

    private func noteRevision(_ header: ResponseHeader, from id: EndpointID) {
        call.floor?.note(header, from: id, isWrite: false, at: loop.balancer.now)
    }

    /// Lets the relay act, and carries out what follows.
    func step(_ body: (inout WatchRelay, inout WatchRelay.Output) -> Void) {
        var messages = WatchRelay.Output()
        let wasHolding = isHoldingRequests
        body(&relay, &messages)
        send(messages, wasHolding: wasHolding)
    }

    private func send(_ messages: borrowing WatchRelay.Output, wasHolding: Bool = false) {
        guard !isClosed else { return }
        if messages.toMember.count > 0 { messages.toMember.withBytes(transport.sendToMember) }
        if messages.toClient.count > 0 { messages.toClient.withBytes(transport.sendToClient) }
        if wasHolding, !isHoldingRequests { transport.requestsWereReleased() }
        if relay.progress.needsRepeat, repeatTimer == nil {
            repeatTimer = loop.balancer.after(Self.repeatDelay) { [self] in
                repeatTimer = nil
                step { $0.progress.repeatRequest(&$1.toMember) }
            }
        }
        guard let changes = relay.changes, !changes.isEmpty, let coalescer = loop.coalescer else { return }
        relay.changes = []
        for change in changes where !isClosed { report(change, to: coalescer) }
    }

    func intervalPassed() { step { $0.intervalPassed(&$1) } }

    // MARK: Shared watches

    private func report(_ change: WatchRelay.Change, to coalescer: WatchCoalescer) {
        switch change {
        case .advanced(let id):
            guard coalescer.isEnabled, relay.mayShare, let credentials, let watcher = relay.watchers[id],
                let request = watcher.request?.create, let cluster = relay.lastHeader?.clusterId
            else { return }
            guard watcher.isLive else { return needsProgress() }
            if grouped[id] == nil { grouped[id] = coalescer.add(self, id, request, credentials, cluster: cluster) }
            if let member = grouped[id] { coalescer.place(member, next: watcher.next) }
        case .unshared(let id): if let member = grouped[id] { coalescer.detach(member, isFallback: relay.watchers[id] != nil) }
        case .ended(let id): if let member = grouped.removeValue(forKey: id) { coalescer.remove(member) }
        }
    }

    /// A quiet watcher could join a shared watch if its progress were known.
    func needsProgress() {
        guard progressTimer == nil, relay.mayShare else { return }
        progressTimer = loop.balancer.after(.seconds(1)) { [self] in
            progressTimer = nil
            step { $0.askProgress(&$1) }
        }
    }

    /// Asks every source of the stream's events.
    func askAllSourcesForProgress() {
        step { $0.askProgress(&$1) }
        for id in grouped.keys.sorted() { grouped[id]?.source?.askProgress() }
    }

    /// nil for a watcher whose start revision may have been compacted.
    func next(of id: Int64) -> Int64? { relay.watchers[id].flatMap { $0.isLive ? $0.next : nil } }

    /// Calls `joined` unless the watcher has to keep its own watch for now. That call must not enter the stream.
    func join(_ id: Int64, joined: () -> Void) {
        guard !relay.isInLongResponse, !transport.isBacklogged(over: Self.backlogBytes.base / 8) else { return }
        step { if $0.share(id, &$1) { joined() } }
    }

    func fallBack(_ id: Int64, from revision: Int64) { step { $0.unshare(id, from: revision, &$1) } }

    func deliver(to id: Int64, _ summary: WatchResponseSummary, _ message: UnsafeRawBufferPointer, from endpoint: EndpointID) {
        let limit = Self.backlogBytes.base + Self.backlogBytes.perWatcher * relay.sharedCount
        guard !relay.isInLongResponse, !transport.isBacklogged(over: limit) else {
            return summary.revisions.map { fallBack(id, from: $0.first) } ?? ()
        }
        step { $0.deliver(to: id, summary, message, &$1) }
        noteRevision(summary.header, from: endpoint)
        if move != nil { settle() }
    }

    func progressed(_ id: Int64, to header: ResponseHeader) {
        relay.advance(id, to: header)
        if move != nil { settle() }
    }
}
