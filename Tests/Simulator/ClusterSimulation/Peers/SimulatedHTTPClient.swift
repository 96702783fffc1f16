import Host
import PeerTransport
import Raft

/// Connections to one peer, kept alive between POSTs as `HTTP1Pool` keeps them. ``PeerRequest`` decides what is resent.
final class SimulatedHTTPClient {
    /// One request, over all its attempts.
    private final class Post {
        let request: PeerRequest
        let payload: PeerPayload
        /// nil once it was called.
        var done: ((PeerFailure?) -> Void)?
        weak var socket: SimulatedSocket?

        init(_ request: PeerRequest, _ payload: PeerPayload, _ done: @escaping (PeerFailure?) -> Void) {
            self.request = request
            self.payload = payload
            self.done = done
        }

        func finish(_ failure: PeerFailure?) { done.take()?(failure) }
        func fail(_ error: PeerRequestError) { finish(PeerFailure(error)) }
    }

    private static let dialTimeout = Instant.Span.seconds(2)
    private static let idleLifetime = Instant.Span.seconds(4)

    private unowned let host: SimulatedHost
    private let peer: MemberID
    private var idle: [(socket: SimulatedSocket, since: Instant)] = []

    init(_ host: SimulatedHost, peer: MemberID) {
        self.host = host
        self.peer = peer
    }

    /// Makes a new connection. `done` is called once, later.
    func connect(_ done: @escaping (Result<SimulatedSocket, PeerRequestError>) -> Void) {
        guard let remote = host.cluster.members.first(where: { $0.id == peer }) else {
            return host.after(.milliseconds(1)) { done(.failure(.connect("no such host"))) }
        }
        let socket = SimulatedSocket(connecting: host, to: remote)
        socket.onConnect = { [unowned socket] in done(.success(socket)) }
        socket.onClose = { done(.failure(.connect("connect: connection refused"))) }
        host.after(Self.dialTimeout) { [weak socket] in
            guard let socket, socket.isOpen, !socket.isConnected else { return }
            socket.close()
            done(.failure(.connect("i/o timeout")))
        }
    }

    func post(_ message: Message, to url: PeerURL, _ done: @escaping (PeerFailure?) -> Void) {
        host.cluster.counts.posts += 1
        var request = PeerRequest(posting: message, to: url)
        if host.cluster.options.bug == .repeatedProposal {
            request = PeerRequest(request.method, url: request.url, timeout: request.timeout, isIdempotent: true)
        }
        start(Post(request, .post(message), done))
    }

    func probe(bytes: Int, timeout: Instant.Span, _ done: @escaping (PeerFailure?) -> Void) {
        start(Post(PeerRequest("GET", url: "", timeout: timeout.duration), .probe(bytes: bytes), done))
    }

    private func start(_ post: Post) {
        host.after(Instant.Span(post.request.timeout)) { [weak post] in
            guard let post, post.done != nil else { return }
            post.socket?.close()
            post.fail(.timeout)
        }
        if let socket = takeIdle() { send(post, on: socket, wasKeptAlive: true) } else { sendOnNewConnection(post) }
    }

    func close() { for (socket, _) in exchange(&idle, with: []) { socket.close() } }

    private func takeIdle() -> SimulatedSocket? {
        while let (socket, since) = idle.popLast() {
            if socket.isOpen, host.now - since < Self.idleLifetime { return socket }
            socket.close()
        }
        return nil
    }

    private func sendOnNewConnection(_ post: Post) {
        connect { [self] result in
            switch result {
            case .failure(let error): post.fail(error)
            case .success(let socket): if post.done == nil { socket.close() } else { send(post, on: socket, wasKeptAlive: false) }
            }
        }
    }

    private func send(_ post: Post, on socket: SimulatedSocket, wasKeptAlive: Bool) {
        post.socket = socket
        socket.onData = { [self, unowned socket] payload in
            var failure: PeerFailure?
            switch payload {
            case .response(let refusal): failure = refusal
            case .probeResponse: break
            default: return
            }
            idle.append((socket, host.now))
            (socket.onData, socket.onClose) = (nil, nil)
            post.finish(failure)
        }
        socket.onClose = { [self] in
            let error = PeerRequestError.closed("EOF")
            guard post.request.resendsOnNewConnection(after: error, wasKeptAlive: wasKeptAlive, responseBegan: false) else {
                return post.fail(error)
            }
            sendOnNewConnection(post)
        }
        socket.send(post.payload)
    }
}
