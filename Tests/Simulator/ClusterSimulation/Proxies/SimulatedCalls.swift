import Balancing
import Bytes
import EtcdAPI
import Forwarding
import Host

/// How a call ended for the client of a proxy.
enum CallEnd: Equatable {
    case answered(FrontReply)
    case failed(Call.MemberError)
    case ended(Call.Ending)
    /// The client did not wait any longer.
    case givenUp
}

/// The I/O of one call through a simulated proxy. The proxy's own ``Call`` makes every decision.
class SimulatedCall: CallOwner, CustomStringConvertible {
    private let number: Int
    unowned let proxy: SimulatedProxy
    let call: Call
    let metadata: SimulatedMetadata
    private(set) final var stream: SimulatedStream?
    private(set) final var isClientWaiting = true
    /// An attempt has failed for another reason than the token.
    private(set) final var hasMetFailure = false
    private let ended: (CallEnd) throws -> Void

    init(
        _ proxy: SimulatedProxy, _ kind: CallKind, _ metadata: SimulatedMetadata, floor: RevisionFloor? = nil,
        ended: @escaping (CallEnd) throws -> Void
    ) {
        self.proxy = proxy
        self.metadata = metadata
        self.ended = ended
        number = proxy.counts.calls
        call = Call(proxy, proxy.tokens)
        call.begin(kind, token: metadata.token.flatMap(proxy.tokens.token), floor: floor)
        if proxy.bug == .proxyRepeatsWrites { call.kind.repeats = .always }
    }

    final var description: String { "proxy's \(call.kind.shape) call \(number)" }
    final var deadline: Instant? { nil }
    var canMove: Bool { true }

    func sendRequest() {}
    func received(_ bytes: [UInt8]) throws {}
    /// It has ended, or its client has left.
    func closed() {}
    final func forgetResponse() {}

    final func begin() {
        proxy.opened(self)
        call.start(self, at: proxy.now)
    }

    final func openStream(at id: EndpointID) -> Bool {
        guard let opened = proxy.openStream(at: id, metadata) else { return false }
        proxy.cluster.say { "\(self) tries \(opened.upstream.address)" }
        adopt(opened)
        return true
    }

    final func adopt(_ opened: SimulatedStream) {
        stream = opened
        opened.receiver = { [self] in try take($0) }
    }

    final func releaseStream(_ state: Call.StreamState) { stream.take()?.close() }

    private func take(_ event: UpstreamEvent) throws {
        switch event {
        case .deadline: finish(.givenUp)
        case .bytes(let bytes): try received(bytes)
        case .answered(let reply):
            call.responseBegan(at: proxy.now)
            call.completed(nil, self)
            finish(.answered(reply))
        case .failed(let error):
            hasMetFailure = hasMetFailure || error.code == .unavailable
            guard !call.recovers(from: error, self) else { return }
            call.completed(error, self)
            finish(.failed(error))
        case .closed(let closure):
            hasMetFailure = true
            call.streamClosed(closure, self)
        case .left(let reason):
            hasMetFailure = true
            guard proxy.bug != .proxyLosesCalls else { return call.finish(self) }
            endpointLeft(reason, wasSent: stream?.member != nil)
        }
    }

    func endpointLeft(_ reason: LeaveReason, wasSent: Bool) { call.endpointLeft(reason, wasSent: wasSent, self) }
    func end(_ ending: Call.Ending) { finish(.ended(ending)) }

    private func finish(_ end: CallEnd) {
        guard isClientWaiting else { return }
        proxy.cluster.say { "\(self) ends: \(end)" }
        abandon()
        proxy.later { [ended] in try ended(end) }
    }

    /// The client leaves.
    final func abandon() {
        isClientWaiting = false
        call.finish(self)
        proxy.closed(self)
        closed()
    }
}

final class SimulatedUnaryCall: SimulatedCall {
    private let operation: Operation

    init(
        _ proxy: SimulatedProxy, _ kind: CallKind, _ operation: Operation, token: [UInt8]? = nil,
        ended: @escaping (CallEnd) throws -> Void
    ) {
        self.operation = operation
        super.init(proxy, kind, SimulatedMetadata(token: token), ended: ended)
    }

    override func sendRequest() { stream?.send(.operation(operation)) }
}

final class SimulatedKeepAliveCall: SimulatedCall {
    private var relay = KeepAliveRelay()
    private let receive: ([UInt8]) throws -> Void

    init(_ proxy: SimulatedProxy, receive: @escaping ([UInt8]) throws -> Void, ended: @escaping (CallEnd) throws -> Void) {
        self.receive = receive
        super.init(proxy, CallKind(.leaseKeepAlive), SimulatedMetadata(), ended: ended)
    }

    func fromClient(_ message: [UInt8]) throws {
        try message.withUnsafeBytes { try relay.asked($0) }
        call.renewalsChanged(unanswered: relay.unansweredCount)
        stream?.send(.keepAlive(message))
    }

    override func sendRequest() {
        if proxy.bug == .proxyForgetsKeepAlives { return }
        var toMember = ByteWriter(capacity: 64)
        relay.resume(toMember: &toMember)
        for message in split(toMember.array()) { stream?.send(.keepAlive(message)) }
    }

    override func received(_ message: [UInt8]) throws {
        call.attempts.succeeded()
        let isValid = message.withUnsafeBytes { relay.answered($0) }
        call.renewalsChanged(unanswered: relay.unansweredCount)
        if isValid { try receive(message) }
    }
}

final class SimulatedWatchCall: SimulatedCall, WatchTransport {
    private let receive: ([UInt8]) throws -> Void
    /// From the client, while there is no member.
    private var unsent: [UInt8] = []
    private var unread: [UInt8] = []
    private var lastResponse: [UInt8] = []
    /// The client's backlog is over every limit.
    var isSlow = false
    private(set) lazy var watch = WatchStream(call, proxy.watches, self, metadata.credentials)

    init(
        _ proxy: SimulatedProxy, _ metadata: SimulatedMetadata, receive: @escaping ([UInt8]) throws -> Void,
        ended: @escaping (CallEnd) throws -> Void
    ) {
        self.receive = receive
        super.init(proxy, CallKind(.watch), metadata, floor: RevisionFloor(), ended: ended)
    }

    override var canMove: Bool { watch.canMove }
    override func closed() { watch.close() }
    override func endpointLeft(_ reason: LeaveReason, wasSent: Bool) { watch.endpointLeft(reason, wasSent: wasSent) }

    func fromClient(_ message: [UInt8]) { if stream == nil { unsent += message } else { message.withBytes(watch.fromClient) } }

    override func sendRequest() {
        if hasMetFailure { proxy.count(\.moves) }
        watch.memberChanged()
        exchange(&unsent, with: []).withBytes(watch.fromClient)
    }

    /// In two pieces, as packets may cut them.
    override func received(_ bytes: [UInt8]) {
        lastResponse = bytes
        let source = stream
        for piece in [bytes[..<(bytes.count / 2)], bytes[(bytes.count / 2)...]] where stream === source {
            Array(piece).withBytes(watch.fromMember)
        }
    }

    override func end(_ ending: Call.Ending) {
        guard case .cannotResume(let reason) = ending, reason.contains("unexpected") else { return super.end(ending) }
        proxy.count(\.outOfStep)
        if proxy.bug == .proxyBelievesWatches { lastResponse.withBytes(sendToClient) } else { super.end(ending) }
    }

    // MARK: For the stream

    func sendToMember(_ bytes: UnsafeRawBufferPointer) {
        for message in split(Array(bytes)) {
            stream?.send(.watch(proxy.bug == .proxyResumesLate ? SeededBug.resumedLate(message) : message))
        }
    }

    /// A moment later, because the client responds with requests.
    func sendToClient(_ bytes: UnsafeRawBufferPointer) {
        unread += bytes
        proxy.cluster.schedule(after: Instant.Span(nanoseconds: 10_000)) { [weak self] in
            if let self, isClientWaiting, !unread.isEmpty { try receive(exchange(&unread, with: [])) }
        }
    }

    func isBacklogged(over bytes: Int) -> Bool { isSlow }
    func requestsWereReleased() {}
    var sharesConnection: Bool { false }

    func openSuccessor(at id: EndpointID) -> (any SideStream)? {
        let successor = proxy.openStream(at: id, metadata)
        successor?.receiver = { [watch] event in
            if case .bytes(let bytes) = event { bytes.withBytes(watch.fromSuccessor) } else { watch.successorEnded() }
        }
        return successor
    }

    func promote(_ successor: any SideStream) { (successor as? SimulatedStream).map(adopt) }
}
