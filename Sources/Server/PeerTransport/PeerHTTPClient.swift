import HTTP
import NIOCore

/// Asks peers over HTTP/1.1. All its connections live on one event loop; it may be asked from any thread.
public final class PeerHTTPClient: Sendable {
    /// Puts a TLS client's handler into a new connection's pipeline. It must pass on plain bytes, hold back `channelActive` until
    /// the handshake is done, and fire an error before it closes a connection whose handshake failed.
    public typealias TransportSecurity = @Sendable (_ channel: any Channel, _ serverName: String) throws -> Void

    /// Idle connections that are kept for each peer, as many as in etcd.
    public static let keptConnections = 1024

    public let eventLoop: any EventLoop
    private let dialTimeout: Duration
    private let localAddress: SocketAddress?
    private let transportSecurity: TransportSecurity?
    private let pool: NIOLoopBoundBox<HTTP1Pool<PeerURL>>

    /// - Parameters:
    ///   - dialTimeout: for connecting, with TLS's handshake.
    ///   - localAddress: that connections come from, its port 0; nil leaves that to the system.
    ///   - transportSecurity: for `https` and `unixs`; without it those URLs fail.
    public init(
        eventLoop: any EventLoop, dialTimeout: Duration = .seconds(2), localAddress: SocketAddress? = nil,
        transportSecurity: TransportSecurity? = nil
    ) {
        self.eventLoop = eventLoop
        self.dialTimeout = dialTimeout
        self.localAddress = localAddress
        self.transportSecurity = transportSecurity
        // etcd closes an idle peer connection after 5 s. Each request in flight needs a connection, and a new one costs round trips.
        pool = .makeBoxSendingValue(HTTP1Pool(maximumIdle: Self.keptConnections, idleTimeout: .seconds(4)), eventLoop: eventLoop)
    }

    /// The future completes on ``eventLoop``, with a ``PeerRequestError`` when there is no answer. Statuses are for the caller to judge.
    public func request(_ request: PeerRequest) -> EventLoopFuture<HTTPResponse> {
        let promise = eventLoop.makePromise(of: HTTPResponse.self)
        let start = { @Sendable in self.send(request) { promise.completeWith($0.mapError { $0 }) } }
        if eventLoop.inEventLoop { start() } else { eventLoop.execute(start) }
        return promise.futureResult
    }

    /// Sends one request to a member that has several URLs, trying them in order until one responds. A request that is not
    /// idempotent goes to the next URL only if it was never sent to the previous one.
    public func request(
        toAnyOf urls: ArraySlice<String>, _ makeRequest: @escaping @Sendable (_ url: String) -> PeerRequest
    ) -> EventLoopFuture<HTTPResponse> {
        guard let url = urls.first else { return eventLoop.makeFailedFuture(PeerRequestError.connect("the member has no URL")) }
        let attempt = makeRequest(url)
        return request(attempt).flatMapError { [self] error in
            guard urls.count > 1, let failure = error as? PeerRequestError, attempt.mayResend(after: failure) else {
                return eventLoop.makeFailedFuture(error)
            }
            return request(toAnyOf: urls.dropFirst(), makeRequest)
        }
    }

    /// Closes idle connections. Requests in flight end by themselves.
    public func close() {
        eventLoop.execute { self.pool.value.close(includingBusy: false) }
    }

    // MARK: On the event loop

    /// Sends a request on a kept-alive connection, if there is one.
    func send(_ request: PeerRequest, _ completion: @escaping (Result<HTTPResponse, PeerRequestError>) -> Void) {
        guard let url = PeerURL(request.url) else { return completion(.failure(.badURL(request.url))) }
        let limits = ResponseLimits(bodyBytes: request.maximumBodyBytes, deadline: eventLoop.now + TimeAmount(request.timeout))
        func attempt(on kept: HTTP1ClientConnection?) {
            HTTP1Fetch(request.message(to: url), on: kept ?? pool.value.add(connect(to: url), to: url), limits) { result in
                if case .failure(let error) = result,
                    request.resendsOnNewConnection(
                        after: PeerRequestError(error), wasKeptAlive: kept != nil, responseBegan: error.progress == .responseBegan
                    )
                {
                    return attempt(on: nil)
                }
                completion(result.mapError { PeerRequestError($0) })
            }
        }
        attempt(on: pool.value.takeIdle(to: url))
    }

    /// A new connection outside the pool, as streams and snapshots need.
    func connect(to url: PeerURL) -> HTTP1ClientConnection {
        let source = if case .tcp = url.address { localAddress } else { SocketAddress?.none }
        return HTTP1ClientConnection(to: url.address, on: eventLoop, within: dialTimeout, from: source, allowsForDistance: true) {
            [self] channel in
            try channel.syncOptions?.setOption(.writeBufferWaterMark, value: .init(low: 128 << 10, high: 512 << 10))
            guard url.isEncrypted else { return }
            guard let transportSecurity else { throw PeerRequestError.connect("\(url) requires TLS, which is not configured") }
            try transportSecurity(channel, url.serverName)
        }
    }
}
