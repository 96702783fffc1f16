import Balancing
import Configuration
import Daemon
import Discovery
import EtcdClient
import Glibc
import HTTP
import Host
import LinuxHost
import NIOCore
import Polling
import ProxyTransport
import Synchronization
import TLS
import Telemetry

/// The proxy as a process: starts its threads, listens, and stops in order.
public final class ProxyDaemon: Sendable {
    let configuration: ProxyConfiguration
    let log: Log
    let notifier = ServiceNotifier()
    /// Listening sockets that systemd opened.
    let inheritedSockets: InheritedSockets
    /// Their names, which are the kinds of listeners a proxy has.
    public static let socketNames = ["proxy", "metrics"]
    let runningSettings: RunningSettings<ProxyConfiguration>
    private let settingsPage: SettingsPage
    /// Reads the configuration again, for a reload.
    let rereadConfiguration: @Sendable () throws(ConfigurationError) -> ProxyConfiguration
    let registry = MetricsRegistry()
    let metrics: ProxyMetrics
    let certificates: CertificateMonitor = CertificateMonitor()
    let condition: ProxyCondition
    let refusedCallers: RefusedCallers
    private let end = ProcessEnd()

    public init(
        _ configuration: ProxyConfiguration, version: BuildVersion, log: Log, inheritedSockets: InheritedSockets,
        readUnitConfiguration: @escaping @Sendable () throws -> ProxyConfiguration?,
        rereadConfiguration: @escaping @Sendable () throws(ConfigurationError) -> ProxyConfiguration
    ) {
        self.configuration = configuration
        self.inheritedSockets = inheritedSockets
        self.rereadConfiguration = rereadConfiguration
        runningSettings = RunningSettings(configuration)
        settingsPage = SettingsPage { [runningSettings] in
            runningSettings.pending(in: try readUnitConfiguration() ?? rereadConfiguration())
        }
        self.log = log
        metrics = ProxyMetrics(registry, version: version.version)
        condition = ProxyCondition(configuration, version: version.version, metrics, certificates)
        refusedCallers = RefusedCallers(metrics, log)
    }

    /// Event loops that forward. Half the cores: a loop that finds more to do each time it wakes spends less on waking, and the cores
    /// are there for others.
    private var loopCount: Int {
        configuration.threads > 0 ? Int(clamping: configuration.threads) : max(1, min(System.coreCount / 2, 4))
    }

    /// Health checks run on the first forwarding loop, so that light traffic can use their connections. Probes with the operator's
    /// own timing have a loop to themselves, where traffic cannot make them late.
    var sharesConnections: Bool { configuration.mode == .http && configuration.reliesOnHeartbeats }

    /// Runs until a signal or a failure; returns the exit code.
    public func run() -> Int32 {
        signal(SIGPIPE, SIG_IGN)
        WorkerPool.background.reserveThread()
        let group = PollingEventLoopGroup(count: loopCount, name: "clients")
        let healthGroup = PollingEventLoopGroup(name: "health")
        let code = serve(group, healthGroup)
        try? group.syncShutdownGracefully()
        try? healthGroup.syncShutdownGracefully()
        notifier.finish()
        log.flush()
        return code
    }

    private func serve(_ group: PollingEventLoopGroup, _ healthGroup: PollingEventLoopGroup) -> Int32 {
        PrivateTmp().warn(of: [configuration.dataDirectory] + configuration.logging.files, log)
        let listeners = ProxyListeners()
        let health: HealthShell
        let finder: EndpointFinder?
        let front: any ProxyFront
        let transport: MemberTransport
        let clients: ListenerTLS
        let advertiser: Advertiser?
        let callers: CallerShell?
        do {
            transport = try memberTransport()
            clients = try ListenerTLS(configuration, log)
            certificates.start(
                try certificateSources(clients), metrics.certificateExpiry, log, on: healthGroup.next(), pool: .lookups)
            callers = try CallerShell(configuration, log)
            let parts = try startHealth(group, healthGroup.next(), transport, callers)
            health = parts.health
            finder = parts.finder
            let source = PageSource(
                health: health, registry: registry, metrics: metrics, certificates: certificates, refusedCallers: refusedCallers,
                mode: configuration.mode.rawValue, zone: configuration.zone)
            advertiser = Advertiser(configuration, health, log)
            front = try makeFront(group, parts.balancers, source, transport, clients, advertiser, callers)
            let plan: ListenerPlan = try ListenerPlan(
                configuration.listenClientURLs.map { .init("proxy", $0) }
                    + configuration.listenMetricsURLs.map { .init("metrics", $0) },
                inheritedSockets, confinesPlaintext: configuration.allowSharedIdentity)
            plan.logWarnings(to: log)
            // Whoever is served as a client finds the pages there as well.
            try listeners.openPages(healthGroup, source, settingsPage, front.clientServer, runningSettings, clients, plan, log)
            try front.listen(on: plan.addresses(of: "proxy"))
        } catch let error as EndpointsFile.Problem {
            return fail("\(error)", error.mayPass ? ExitCode.diskFailure : ExitCode.configuration)
        } catch let error as InheritedSocketProblem {
            return fail("\(error)", ExitCode.configuration)
        } catch let error as TLSError {
            return fail("cannot load the certificates: \(error)", ExitCode.after(error, managed: configuration.dataDirectory))
        } catch {
            return fail("cannot listen: \(error)", ExitCode.cannotListen)
        }
        for url in configuration.listenClientURLs {
            log.info("serving clients", ["address": .string(url.description), "mode": .string(configuration.mode.rawValue)])
        }
        tellReadiness(health)
        advertiser?.start()
        if !configuration.v2Prefix.isEmpty { CompactionReminder(health: health, transport: transport, log: log).start() }
        observe(health, group, healthGroup.next())
        ProcessSignals.install { [self] wish in
            switch wish {
            case .stop:
                notifier.post(.stopping("draining", longest: Instant.Span(configuration.drainTimeout + .seconds(10))))
                end.finish(with: ExitCode.success)
            case .reload: reload(health, clients, transport, callers, group, healthGroup.next())
            }
        }
        ProxyRenewal.start(configuration, health, condition, log)
        let code = end.wait()
        notifier.stopObserving()
        log.info("draining", ["limit": .duration(configuration.drainTimeout)])
        try? advertiser?.stop().wait()
        front.stop(within: configuration.drainTimeout)
        listeners.close()
        finder?.stop()
        try? health.stop().wait()
        log.info("stopped", [:])
        return code
    }

    /// In the words of etcd's proxies, with the endpoints known by then.
    private func tellReadiness(_ health: HealthShell) {
        health.overview().whenSuccess { [log, configuration] overview in
            let endpoints = LogValue.strings(overview.endpoints.map(\.address.description))
            switch configuration.mode {
            case .http:
                let addresses = configuration.listenClientURLs.map(\.authority).joined(separator: ",")
                log.info("started gRPC proxy", ["address": .string(addresses), "endpoints": endpoints])
            case .tcp: log.info("ready to proxy client requests", ["endpoints": endpoints])
            }
        }
    }

    private func fail(_ reason: String, _ code: Int32) -> Int32 {
        log.fatal(reason, [:])
        notifier.post(.failed(ServiceFailure(reason, exitCode: code, errno: ExitCode.errno(for: code))))
        return code
    }

    // MARK: Parts

    private func startHealth(
        _ group: PollingEventLoopGroup, _ healthLoop: any EventLoop, _ transport: MemberTransport, _ callers: CallerShell?
    ) throws -> (health: HealthShell, balancers: [NIOLoopBound<LoopBalancer>], finder: EndpointFinder?) {
        let settings = BalancingSettings(configuration)
        let relay = ListenerHandOver()
        let balancers = try group.makeIterator().map { eventLoop in
            try eventLoop.submit { [configuration, metrics] in
                let budget = RetryBudget(
                    share: Double(configuration.retryPercent) / 100, perSecond: Double(configuration.retriesPerSecond))
                let balancer = LoopBalancer(
                    eventLoop: eventLoop, settings: settings, budget: budget, isReadOnly: configuration.isReadOnly,
                    seed: SystemRandom.number(), metrics: metrics, listener: relay)
                return NIOLoopBound(balancer, eventLoop: eventLoop)
            }.wait()
        }
        let file = KnownClusterFile(directory: configuration.dataDirectory)
        let kept = file.read()
        if let problem = kept.problem { log.warn("ignoring the saved member list", ["reason": .string(problem)]) }
        let finder = endpointSource(healthLoop).map {
            EndpointFinder($0, interval: configuration.refreshInterval, log)
        }
        let found = finder?.start() ?? []
        let seeds =
            if finder != nil {
                found.isEmpty ? kept.known?.seeds.map { Seed($0) } ?? [] : found
            } else {
                try configuration.endpointsFile.isEmpty ? configuration.endpoints.map { Seed($0) } : endpointsFile.read()
            }
        let hasOtherSource: Bool = finder != nil || !configuration.endpointsFile.isEmpty
        let shellLoop: any EventLoop = (sharesConnections ? balancers.first?.eventLoop : nil) ?? healthLoop
        let health = try shellLoop.submit { [self] in
            let prober = Prober(
                eventLoop: shellLoop, kind: configuration.probe, pagePort: UInt16(clamping: configuration.probePort),
                takesAnyAnswer: configuration.mode == .tcp,
                connectTimeout: configuration.givenConnectTimeout.map { max(configuration.probeTimeout, $0) },
                security: transport,
                credentials: configuration.ownUser.isEmpty
                    ? nil : .init(user: configuration.ownUser, passwordFile: configuration.passwordFile),
                logins: LoginSchedule(refreshInterval: settings.refreshInterval, seed: SystemRandom.number()), log: log,
                isOwn: OwnAddresses(configuration.listenClientURLs, shellLoop).contains)
            let monitor = HealthMonitor(
                settings, seeds: seeds, known: kept.known, seed: SystemRandom.number(), now: SystemClock.now())
            return HealthShell(
                eventLoop: shellLoop, monitor: monitor, condition: condition, prober: prober, balancers: balancers, log: log,
                metrics: metrics, advice: hasOtherSource ? nil : MemberListAdvice(settings),
                onHeartbeat: { callers?.heartbeatArrived($0) },
                store: { [log] known in
                    // A slow disk must not hold up traffic.
                    healthLoop.submit {
                        do throws(DiskError) { try file.write(known) } catch {
                            log.warn("failed to save the member list", ["error": .error(error)])
                        }
                    }
                })
        }.wait()
        relay.connect(health)
        callers?.connect(health)
        try health.start().wait()
        if !configuration.endpointsFile.isEmpty { watch(endpointsFile, health) }
        finder?.follow(from: found) { health.seedsChanged($0) }
        return (health, balancers, finder)
    }

    /// What is asked for the endpoints, unless they are known already.
    private func endpointSource(_ eventLoop: any EventLoop) -> (any EndpointSource)? {
        if let peers = configuration.peers {
            return PeerSource(
                peers, directory: configuration.dataDirectory, eventLoop, Self.transport(peers.security, configuration, log), log)
        }
        guard !configuration.discoveryDomain.isEmpty else { return nil }
        return RecordSource(
            discovery: EndpointDiscovery(
                domain: configuration.discoveryDomain, suffix: configuration.discoveryName,
                allowsPlain: configuration.insecureDiscovery))
    }

    private var endpointsFile: EndpointsFile {
        EndpointsFile(configuration.endpointsFile, defaultScheme: configuration.memberSecurity.isUsed ? .https : .http)
    }

    /// Files are read on a thread of the pool: a network file system may take its time.
    private func watch(_ file: EndpointsFile, _ health: HealthShell) {
        health.eventLoop.scheduleRepeatedAsyncTask(initialDelay: .seconds(1), delay: .seconds(1)) { [log] _ in
            WorkerPool.lookups.run(on: health.eventLoop) {
                do {
                    if let seeds = try file.changed() { health.seedsChanged(seeds) }
                } catch {
                    log.warn("ignoring the endpoints file", ["error": .error(error)])
                }
            }
        }
    }

    private func makeFront(
        _ group: PollingEventLoopGroup, _ balancers: [NIOLoopBound<LoopBalancer>], _ source: PageSource,
        _ transport: MemberTransport, _ clients: ListenerTLS, _ advertiser: Advertiser?, _ callers: CallerShell?
    ) throws -> any ProxyFront {
        let limit =
            configuration.maximumConnections == 0 ? System.connectionLimit : Int(clamping: configuration.maximumConnections)
        let gate = ConnectionGate(limit: limit)
        if configuration.mode == .tcp { return try RelayFront(self, group, balancers, gate) }
        return try ExchangeFront(self, group, balancers, gate, source, transport, clients, advertiser, callers)
    }
}

/// Takes what event loops report before the shell is there.
private final class ListenerHandOver: HealthListener {
    private let health = Mutex<HealthShell?>(nil)

    func connect(_ shell: HealthShell) { health.withLock { $0 = shell } }

    func requestFailed(_ id: EndpointID, _ outcome: Outcome, successesBefore: Int) {
        health.withLock { $0 }?.requestFailed(id, outcome, successesBefore: successesBefore)
    }

    func suspected(_ id: EndpointID) { health.withLock { $0 }?.suspected(id) }
    func callIsLate(_ id: EndpointID, by wait: Instant.Span?) { health.withLock { $0 }?.callIsLate(id, by: wait) }
    func sawBulkTransfer(_ id: EndpointID) { health.withLock { $0 }?.sawBulkTransfer(id) }
    func sawTraffic() { health.withLock { $0 }?.sawTraffic() }
    func identify(_ id: EndpointID) { health.withLock { $0 }?.identify(id) }
    func reachedOtherCluster(_ id: EndpointID) { health.withLock { $0 }?.reachedOtherCluster(id) }
}

/// What serves clients.
protocol ProxyFront: Sendable {
    /// - Parameter listeners: each as configured, and where it really listens: systemd may have opened the socket.
    func listen(on listeners: [(url: EndpointURL, address: ListenAddress)]) throws
    /// Serves on for up to `limit` while what is open finishes, then ends all connections: see ``ClientShutdown``.
    func stop(within limit: Duration)
    /// The server of the clients' connections; nil if their bytes are only relayed.
    var clientServer: HTTPServer? { get }
}

extension System {
    /// Client connections this process may hold: half of its open files, because each may need one to an endpoint, less a few that
    /// the proxy needs itself.
    static var connectionLimit: Int {
        max(16, OpenFileLimit.current / 2 - 64)
    }
}
