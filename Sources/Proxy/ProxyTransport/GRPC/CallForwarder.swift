import Balancing
import Budget
import Forwarding
import GRPC
import HTTP
import LinuxHost
import NIOCore

/// Takes the HTTP/2 requests of one event loop's clients and has them answered by members. What is not gRPC goes the way of HTTP/1.1.
final class CallForwarder: HTTP2RequestSink {
    let loop: ServerLoop
    let balancer: LoopBalancer
    let upstreams: Upstreams
    let tokens: TokenKeeper
    let settings: ForwardingSettings
    let hasNamespace: Bool
    private let procedures = ProcedureTable()
    private let plainHTTP: HTTPOverHTTP2
    /// Open streams, for the proxy's shutdown.
    private var streams: [ObjectIdentifier: StreamExchange] = [:]
    private(set) var isDraining = false
    private(set) lazy var watches = WatchLoop(balancer, self, settings.watches, seed: SystemRandom.number())
    /// Charged with the incomplete responses of all shared watches.
    private lazy var sharedWatchAccount = ClientAccount(budget: loop.configuration.budget) { "shared watches" }

    init(
        loop: ServerLoop, balancer: LoopBalancer, upstreams: Upstreams, tokens: TokenKeeper, settings: ForwardingSettings,
        plain: any HTTPRouter
    ) {
        self.tokens = tokens
        self.loop = loop
        self.balancer = balancer
        self.upstreams = upstreams
        self.settings = settings
        hasNamespace = settings.namespace != nil
        plainHTTP = HTTPOverHTTP2(router: plain, loop: loop)
    }

    // MARK: From the clients

    func requestBegan(_ stream: HTTP2Stream) {
        guard let contentType = stream.header("content-type"), contentType.isGRPCContentType else {
            plainHTTP.requestBegan(stream)
            return
        }
        let (procedure, kind) = stream.header(":path").flatMap { procedures.find($0) } ?? (nil, .unknown)
        switch stream.session?.connection.access {
        case .full: break
        // Among the client's own fields, the mark also keeps its watches from being shared with those of other accounts.
        case .withAuthentication, nil: stream.head.append(ClientAccess.markKey, "true")
        case .refused(let refusal):
            // The exchange of an earlier call must not get this one's body.
            stream.application = nil
            return ForwardedCall(self).refuse(stream, with: settings.status(refusing: refusal))
        }
        if kind.shape == .unary {
            let exchange = unaryExchange(stream)
            stream.application = exchange
            exchange.begin(stream, kind, procedure)
        } else {
            let exchange = StreamExchange(self, kind.shape)
            stream.application = exchange
            exchange.begin(stream, kind, procedure)
        }
    }

    /// The one that the stream object was left with, if it can be used again.
    private func unaryExchange(_ stream: HTTP2Stream) -> UnaryExchange {
        if let used = stream.application as? UnaryExchange, used.call.forwarder === self { return used }
        return UnaryExchange(self)
    }

    func requestBody(_ bytes: UnsafeRawBufferPointer, on stream: HTTP2Stream) {
        switch stream.application {
        case let exchange as UnaryExchange: exchange.requestBody(bytes)
        case let exchange as StreamExchange: exchange.requestBody(bytes)
        default: break
        }
    }

    func requestEnded(_ stream: HTTP2Stream) {
        switch stream.application {
        case let exchange as UnaryExchange: exchange.requestEnded()
        case let exchange as StreamExchange: exchange.requestEnded()
        default: break
        }
    }

    func outputDrained(_ stream: HTTP2Stream) {
        switch stream.application {
        case let exchange as UnaryExchange: exchange.call.clientDrained()
        case let exchange as StreamExchange: exchange.call.clientDrained()
        default: break
        }
    }

    func inputReleased(_ stream: HTTP2Stream) {}

    func streamClosed(_ stream: HTTP2Stream, _ end: StreamEnd) {
        // No reference may be left here at the end: the exchange would count as still in use.
        if stream.application is UnaryExchange {
            (stream.application as? UnaryExchange)?.clientClosed()
            stream.releaseApplicationIfShared()
        } else {
            (stream.application as? StreamExchange)?.clientClosed()
            stream.application = nil
        }
    }

    func readCompleted() { balancer.endBurst() }

    func recorder(for stream: HTTP2Stream) -> RequestRecorder? {
        guard let tell = settings.requestEnded else { return nil }
        let path = stream.header(":path").map { String(decoding: $0.prefix(RequestRecorder.longestName), as: UTF8.self) } ?? ""
        return RequestRecorder(stream.session?.connection, loop.eventLoop, name: path, isGRPC: true, tell)
    }

    // MARK: Streams

    func opened(_ exchange: StreamExchange) { streams[ObjectIdentifier(exchange)] = exchange }
    func closed(_ exchange: StreamExchange) { streams[ObjectIdentifier(exchange)] = nil }

    func drain() {
        isDraining = true
        for exchange in Array(streams.values) { exchange.call.decisions.drain(exchange) }
    }
}

extension CallForwarder: WatchLoopHost {
    func openStream(for watch: SharedWatch, at id: EndpointID) -> (any SideStream)? {
        upstreams.route(to: id, .watches, owner: nil).flatMap { SharedWatchStream(watch, $0, sharedWatchAccount) }
    }

    func count(sharedWatches: Int, coalescedWatchers: Int, fallbacks: Int) {
        balancer.metrics.sharedWatches.add(Int64(sharedWatches))
        balancer.metrics.coalescedWatchers.add(Int64(coalescedWatchers))
        balancer.metrics.watchFallbacks.increment(by: UInt64(fallbacks))
    }

    func countRebalance() { balancer.metrics.rebalancedWatches.increment() }
}

extension CallForwarder: EndpointObserver {
    func endpointLeft(_ id: EndpointID, _ reason: LeaveReason) { watches.endpointLeft(id) }
    func endpointRemoved(_ id: EndpointID) { watches.endpointLeft(id) }

    func viewChanged() {
        watches.viewChanged()
        for exchange in streams.values { exchange.call.decisions.viewChanged(exchange) }
    }
}
