import Activity
import Admission
import ClientAPI
import Configuration
import Daemon
import Dispatch
import GRPC
import HTTP
import NIOCore
import Polling
import Synchronization
import Telemetry

/// Everything that faces clients: one set of services per event loop, and the listeners.
final class ClientFront: Sendable {
    private let configuration: MemberConfiguration
    private let log: Log
    private let member: MemberThread
    private let tls: MemberTLS
    private let server: HTTPServer
    private let metricsServer: HTTPServer
    /// Answers what is not gRPC where `--listen-client-http-urls` says so.
    private let httpServer: HTTPServer?
    private let endpoints = Mutex<[ServerEndpoint]>([])

    init(
        _ settings: RunningSettings<MemberConfiguration>, _ log: Log, _ member: MemberThread, _ group: PollingEventLoopGroup,
        _ serving: Serving,
        _ tls: MemberTLS, _ sockets: MemberSockets, _ sharing: SharingShell?
    ) throws {
        (configuration, self.log) = (settings.current, log)
        self.tls = tls
        self.member = member
        let loopCount = MemberDaemon.loopCount
        let positions = Dictionary(
            uniqueKeysWithValues: group.makeIterator().enumerated().map { (ObjectIdentifier($0.element), $0.offset) })
        // Both servers have services of their own on each loop; their links are numbered server by server.
        let number: @Sendable (ServerLoop, Int) -> Int = { loop, server in
            server * loopCount + positions[ObjectIdentifier(loop.eventLoop)]!
        }
        let gate = ConnectionGate(limit: System.connectionLimit)
        let enrolment = EnrolmentService(
            settings, tls.revocation, sharing, log, audit: { serving.activity.audit.record($0) },
            announceSuccessor: { serving.activity.fleet.successorAuthority = $0 })
        server = try HTTPServer.make(group: group, configuration: serving.server, gate: gate) { loop in
            let index = number(loop, 0)
            let services = LoopServices(
                loop: loop, index: index, shard: index, member: member, serving: serving, listener: .client)
            var application = services.application
            application.restricted = enrolment?.router(services.link)
            return application
        }.wait()
        metricsServer = try HTTPServer.make(group: group, configuration: serving.server) { loop in
            let link = LoopServices.link(loop, index: number(loop, 1), member)
            let router = HealthRouter(serving.pages, member: link, listener: .metrics, access: serving.access)
            let dispatcher = GRPCDispatcher(router: NoProcedures(), http: router, loop: loop)
            return ServerApplication(http2: dispatcher, http1: router)
        }.wait()
        // The number between is the peers' loop's.
        httpServer =
            serving.isSplit
            ? try HTTPServer.make(group: group, configuration: serving.server, gate: gate) { loop in
                LoopServices(
                    loop: loop, index: number(loop, 2) + 1, shard: number(loop, 0), member: member, serving: serving,
                    listener: .client,
                    answersPagesOnly: true
                ).application
            }.wait() : nil
        for socket in sockets.of(.client, .clientPages) {
            try listen(socket.role == .clientPages ? httpServer ?? server : server, socket, enrols: enrolment != nil)
        }
        for socket in sockets.of(.metrics) {
            try listen(metricsServer, socket)
            log.info("serving metrics", ["address": .string(socket.url.description)])
        }
    }

    private func listen(_ server: HTTPServer, _ socket: MemberSockets.Socket, enrols: Bool = false) throws {
        let options: ListenOptions = socket.options(tls, enrols: enrols)
        for connection in socket.waiting { server.adopt(connection, options) }
        let endpoint = try server.listen(on: .descriptor(socket.descriptor), options).wait()
        endpoints.withLock { $0.append(endpoint) }
    }

    func startServing() {
        let grpc = configuration.listenClientURLs.map { (httpServer == nil ? "grpc+http" : "grpc", $0) }
        for (traffic, url) in grpc + configuration.listenClientHTTPURLs.map({ ("http", $0) }) {
            log.info(
                url.isSecure
                    ? "serving client traffic securely" : "serving client traffic insecurely; this is strongly discouraged!",
                ["traffic": .string(traffic), "address": .string(url.isUnixSocket ? url.socketPath : url.authority)])
        }
    }

    /// A loop that waits for a page of a hung disk cannot be told to stop.
    private static let patience = Duration.seconds(1)

    /// Serves on for up to `limit` while open requests finish, then ends all connections: see ``ClientShutdown``.
    func stop(within limit: Duration) {
        let shutdown = ClientShutdown(limit: limit)
        let open = ([server] + [httpServer].compactMap(\.self)).map {
            $0.awaitOpenRequests(deadline: limit, by: ClientShutdown.rule)
        }
        wait(for: .andAllComplete(open, on: open[0].eventLoop), within: limit)
        drain(within: shutdown.drainTime)
    }

    func drain(within limit: Duration) {
        for endpoint in endpoints.withLock({ $0 }) { wait(for: endpoint.close(), within: .zero) }
        let drained = [server, metricsServer, httpServer].compactMap { $0?.drain(deadline: limit, by: ClientShutdown.rule) }
        wait(for: .andAllComplete(drained, on: drained[0].eventLoop), within: limit)
    }

    private func wait(for done: EventLoopFuture<Void>, within limit: Duration) {
        let signal = DispatchSemaphore(value: 0)
        done.whenComplete { _ in signal.signal() }
        _ = signal.wait(timeout: .now() + .nanoseconds(Int(TimeAmount(limit + ClientFront.patience).nanoseconds)))
    }
}

/// A router without procedures, for listeners that serve pages only.
final class NoProcedures: GRPCRouter {
    let methods = GRPCMethodTable([])
    func handler(for method: Int, stream: GRPCStream) -> (any GRPCStreamHandler)? { nil }
    func readCompleted() {}
}

extension TimeAmount {
    init(_ duration: Duration) {
        let (seconds, attoseconds) = duration.components
        self = .nanoseconds(seconds * 1_000_000_000 + attoseconds / 1_000_000_000)
    }
}
