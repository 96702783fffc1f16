import Configuration
import Daemon
import EtcdClient
import Forwarding
import HTTP
import NIOCore
import ProxyTransport
import Synchronization
import TLS
import Telemetry

/// Serves clients by forwarding their requests: `--mode http`.
final class ExchangeFront: ProxyFront {
    private let server: HTTPServer
    private let clients: ListenerTLS
    private let endpoints = Mutex<[ServerEndpoint]>([])
    private let applications: [NIOLoopBound<L7Application>]

    init(
        _ daemon: ProxyDaemon, _ group: any EventLoopGroup, _ balancers: [NIOLoopBound<LoopBalancer>],
        _ gate: ConnectionGate,
        _ source: PageSource, _ transport: MemberTransport, _ clients: ListenerTLS, _ advertiser: Advertiser?,
        _ callers: CallerShell?
    ) throws {
        self.clients = clients
        let configuration = daemon.configuration
        var settings = ForwardingSettings()
        settings.hasIdentity = try configuration.checkSharedIdentity()
        settings.v2Prefix = configuration.v2Prefix.isEmpty ? nil : configuration.v2Prefix
        settings.http2.limitConnecting(to: configuration.givenConnectTimeout)
        settings.replayBytes = Int(clamping: configuration.replayBufferBytes)
        settings.upstreamConnections = Int(clamping: configuration.upstreamConnections)
        settings.watches.coalesces = configuration.coalescesWatches
        settings.watches.rebalanceTime = .init(configuration.rebalanceTime)
        settings.namespace = KeyNamespace(configuration.namespace)
        if let advertiser { settings.memberList = { advertiser.members() } }
        let listings: LinePace = LinePace(every: .seconds(86_400))
        settings.membersWereListed = { [log = daemon.log] in
            guard listings.next() != nil, let url = configuration.listenClientURLs.first else { return }
            log.warn(
                "a client has listed the members; to keep clients that sync their endpoints at the proxy, add this setting",
                ["setting": .string("advertise-client-url: \(url)")])
        }
        if configuration.accessLog { settings.requestEnded = { [log = daemon.log] in log.note($0) } }
        settings.browsers = BrowserRules(configuration)
        settings.requestWasRefused = daemon.refusedCallers.note
        var serving = ServerConfiguration()
        serving.onAccepted = callers?.accepted
        serving.browsers = settings.browsers
        serving.onIdentified = ClientCertificateMonitor(daemon.registry, prefix: "quorate_proxy", ignoring: [], daemon.log).add
        // Kept whole, so that it can be sent again: what members take in JSON unless they were told otherwise.
        serving.http1.maximumBodyBytes = 4 << 20
        serving.budget = .forClients(
            bytes: configuration.clientMemoryBytes, shareLimit: Int(clamping: configuration.connectionMemoryBytes),
            log: daemon.log, registry: daemon.registry, prefix: "quorate_proxy")
        // Each further loop in use needs connections of its own to the members.
        if daemon.sharesConnections, configuration.threads == 0 { serving.firstLoopShare = 8 }
        serving.headerTimeout = configuration.headerTimeout
        serving.prefaceTimeout = configuration.headerTimeout
        serving.http2.maximumConcurrentStreams = UInt32(
            clamping: min(configuration.maximumConcurrentStreams, UInt64(serving.http2.maximumConcurrentStreams)))
        serving.log = { [log = daemon.log] record in log.note(record) }
        let made = Mutex<[NIOLoopBound<L7Application>]>([])
        let byLoop = Dictionary(uniqueKeysWithValues: zip(group.makeIterator().map { ObjectIdentifier($0) }, balancers))
        server = try HTTPServer.make(group: group, configuration: serving, gate: gate) { [settings] loop in
            // One was made for each loop of this group.
            let balancer = byLoop[ObjectIdentifier(loop.eventLoop)]!.value
            loop.clients.identify = { .init(certificate: ($0.identity as? TLSPeerIdentity)?.commonName ?? "") }
            let application = L7Application(
                loop: loop, balancer: balancer,
                pages: ProxyPages(eventLoop: loop.eventLoop, source: source, isOwnListener: false),
                settings: settings, security: transport)
            made.withLock { $0.append(NIOLoopBound(application, eventLoop: loop.eventLoop)) }
            return application.serverApplication
        }.wait()
        applications = made.withLock { $0 }
        // Read by the page of metrics; the server lives as long as the process.
        daemon.metrics.readConnections(
            open: { [server] in Double(server.read(.connectionsOpen)) },
            accepted: { [server] in Double(server.read(.connectionsAccepted)) },
            refused: { [server] in Double(server.read(.connectionsRefused)) })
    }

    var clientServer: HTTPServer? { server }

    func listen(on listeners: [(url: EndpointURL, address: ListenAddress)]) throws {
        for listener in listeners {
            var options = ListenOptions()
            try clients.secure(&options, listener.url)
            let endpoint = try server.listen(on: listener.address, options).wait()
            endpoints.withLock { $0.append(endpoint) }
        }
    }

    func stop(within limit: Duration) {
        let shutdown = ClientShutdown(limit: limit)
        try? server.awaitOpenRequests(deadline: limit, by: ClientShutdown.rule).wait()
        for endpoint in endpoints.withLock({ $0 }) { try? endpoint.close().wait() }
        for application in applications { application.eventLoop.execute { application.value.drain() } }
        try? server.drain(deadline: shutdown.drainTime, by: ClientShutdown.rule).wait()
        for application in applications { application.eventLoop.execute { application.value.close() } }
    }
}

extension ProxyPages: ProxyTransport.ProxyPages {}

extension Log {
    /// One line for each request; when lines are made faster than they are written, some are dropped and counted, as in every log here.
    fileprivate func note(_ record: RequestRecord) {
        info(
            "request",
            [
                "remote-addr": .string(record.client), "request": .string(record.name),
                "endpoint": .string(record.endpoint?.description ?? ""), "end": .string(record.end.rawValue),
                record.isGRPC ? "grpc-status" : "status": .int(record.code ?? -1), "took": .duration(record.duration),
                "request-bytes": .uint(record.requestBytes), "response-bytes": .uint(record.responseBytes),
                "attempts": .int(record.attempts),
            ])
    }
}
