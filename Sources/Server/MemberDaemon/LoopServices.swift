import Activity
import Budget
import ClientAPI
import Configuration
import Daemon
import Enrolment
import GRPC
import Gateway
import HTTP
import LinuxHost
import Member
import NIOCore
import TLS
import Telemetry
import Tenants
import Watch

/// What every event loop's services are made with.
struct Serving: Sendable {
    let settings: MemberSettings
    let server: ServerConfiguration
    let limits: ClientLimits
    let access: AccessRules
    /// `--listen-client-http-urls` is given: client URLs answer gRPC only, and those answer everything else.
    let isSplit: Bool
    let pages: HealthPages
    let metrics: MemberMetrics
    /// One for each loop of clients, and one for the peers' loop.
    let counts: [LoopCounts]
    let progressInterval: Duration
    let activity: ActivityHub
    let tenantLimits: LimitEnforcer
    let identification: CallerIdentification
    let passwords: Passwords
    /// `--enable-grpc-gateway`
    let hasGateway: Bool

    init(
        _ configuration: MemberConfiguration, _ instruments: Instruments, _ server: ServerConfiguration,
        _ tenantLimits: LimitEnforcer, _ member: MemberThread, _ settings: MemberSettings, _ identification: CallerIdentification,
        _ passwords: Passwords, _ pod: PodShell?, _ summary: SummarySource, openReaders: @escaping @Sendable () -> Int
    ) {
        self.identification = identification
        self.passwords = passwords
        hasGateway = configuration.enableGRPCGateway
        var limits = ClientLimits()
        limits.requestBytes = ServerConfiguration.requestBytes(configuration)
        limits.transactionOperations = Int(clamping: configuration.maxTransactionOperations)
        limits.etcdVersion = settings.behavesAs.description
        limits.behavesAsMinor = settings.behavesAs.minor
        limits.requiresAuthentication = configuration.requiresAuthentication
        limits.zone = configuration.zone
        limits.predecessors = (try? configuration.rebuildFiles.record())?.predecessors ?? []
        let counts = (0...MemberDaemon.loopCount).map { _ in LoopCounts(instruments.metrics) }
        let refresh = MetricsRefresh(instruments.metrics, instruments.registry, member, counts, openReaders: openReaders)
        self.settings = settings
        self.server = server
        self.limits = limits
        access = AccessRules(browsers: BrowserRules(configuration), hosts: configuration.hostWhitelist)
        isSplit = !configuration.listenClientHTTPURLs.isEmpty
        let podObstacle: @Sendable () -> String? = { pod?.obstacleToReadiness }
        pages = HealthPages(
            port: member, registry: instruments.registry, health: instruments.metrics.health, etcdVersion: limits.etcdVersion,
            behavesAsMinor: limits.behavesAsMinor, version: instruments.version.version, refreshMetrics: { refresh.run() },
            summary: { summary.current },
            variables: { DebugVariables.all(member.published.status) }, waitingReason: { pod?.reason },
            podObstacle: pod == nil ? nil : podObstacle,
            requiresAuthentication: configuration.requiresAuthentication)
        metrics = instruments.metrics
        self.counts = counts
        progressInterval = configuration.effectiveWatchProgressNotifyInterval
        activity = instruments.activity
        self.tenantLimits = tenantLimits
    }
}

extension ServerConfiguration {
    init(_ configuration: MemberConfiguration, _ instruments: Instruments, budget: MemoryBudget) {
        self.init()
        http2.apply(configuration)
        self.budget = budget
        browsers = BrowserRules(configuration)
        onIdentified = { [certificates = instruments.clientCertificates, fleet = instruments.activity.fleet] connection, closed in
            certificates.add(connection, closed: closed)
            guard let identity = connection.identity as? TLSPeerIdentity, let holder = Holder(identity), holder.kind == .proxy
            else { return }
            fleet.change { $0.connected(certificate: holder.name, from: connection.host, now: $1) }
            closed.whenComplete { _ in fleet.change { registry, _ in registry.disconnected(certificate: holder.name) } }
        }
        // In JSON a request is longer: by a third, and by its names.
        http1.maximumBodyBytes = 2 * (Self.requestBytes(configuration) + 512 * 1024)
        log = { [log = instruments.log] record in log.note(record) }
    }

    /// `--max-request-bytes`, or the longest message that gRPC has.
    static func requestBytes(_ configuration: MemberConfiguration) -> Int {
        min(Int(clamping: configuration.maxRequestBytes), 1 << 31)
    }
}

/// The services of one event loop.
final class LoopServices {
    private let dispatcher: GRPCDispatcher
    /// nil where only gRPC is answered.
    private let http: (any HTTPRouter)?
    /// Takes requests over HTTP/2 where no gRPC is answered.
    private var pages: GRPCDispatcher?
    /// For requests of the daemon's own.
    let link: LoopMember

    /// A loop's link to the member whose answers are all it hears.
    static func link(_ loop: ServerLoop, index: Int, _ member: MemberThread) -> LoopMember {
        let link = LoopMember(
            index: index, port: member, eventLoop: loop.eventLoop, salt: SystemRandom.number())
        let bound = NIOLoopBound(link, eventLoop: loop.eventLoop)
        member.attach(
            LoopMailbox(eventLoop: loop.eventLoop) { answers, _ in
                bound.value.deliver(answers)
                bound.value.endBurst()
            }, at: index)
        return link
    }

    /// - Parameters:
    ///   - shard: which part of metrics and counts this loop writes; a loop always writes the same.
    ///   - answersPagesOnly: what is not gRPC, the gateway's calls among it.
    ///   - routes: makes the router of a port that has routes of its own.
    init(
        loop: ServerLoop, index: Int, shard: Int, member: MemberThread, serving: Serving, listener: HealthRouter.Listener,
        answersPagesOnly: Bool = false, routes: (LoopMember, HealthRouter) -> any HTTPRouter = { $1 }
    ) {
        let link = LoopMember(
            index: index, port: member, eventLoop: loop.eventLoop, salt: SystemRandom.number(),
            identification: serving.identification)
        link.longestProposal = serving.limits.requestBytes
        link.limits = serving.tenantLimits
        let counts = serving.counts[shard]
        let watches = WatchService(member: link, eventLoop: loop.eventLoop, counts: counts, settings: WatchHub.Settings())
        let versions = ClientVersionCounter(serving.metrics.server.clientRequests)
        let calls = serving.metrics.grpc.shard(shard)
        let activity = LoopActivity(
            serving.activity, loop.clients, on: loop.eventLoop, certificateName: MemberTLS.commonName,
            isStalled: { member.stall != nil }, watchers: { watches.watchers }, watchStreams: { watches.streams })
        link.timingDelay = serving.activity.slowRequests.timingDelay
        watches.onRefusal = { activity.refusedWatch($0, $1, $2) }
        let heartbeats: HeartbeatService = HeartbeatService(link, serving.limits, serving.activity.fleet) {
            member.silentPeers(heartbeatInterval: serving.settings.heartbeatInterval)
        }
        let router = ClientRouter(
            member: link, watches: watches, limits: serving.limits, metrics: ClientMetrics(serving.metrics, counts),
            passwords: serving.passwords,
            wallSeconds: { SystemClock.wallSeconds() }, random: { SystemRandom.number() }, activity: serving.activity,
            heartbeats: heartbeats,
            onStart: { procedure, stream in
                calls.started(procedure.rawValue)
                versions.count(procedure, stream)
                activity.began(stream, procedure)
            })
        self.link = link
        let isForGRPCOnly = listener == .client && serving.isSplit && !answersPagesOnly
        let common = isForGRPCOnly ? nil : HealthRouter(serving.pages, member: link, listener: listener, access: serving.access)
        http = common.map { routes(link, $0) }
        var grpc = GRPCConfiguration()
        grpc.maximumMessageBytes = serving.limits.requestBytes + 512 * 1024
        dispatcher = GRPCDispatcher(
            router: router, http: http, loop: loop, configuration: grpc,
            observer: CallObserver(calls, serving.metrics, activity))
        if serving.hasGateway { common?.gateway = JSONGateway(dispatcher, behavesAsMinor: serving.limits.behavesAsMinor) }
        if answersPagesOnly { pages = GRPCDispatcher(router: NoProcedures(), http: http, loop: loop) }
        let bound = NIOLoopBound((link, watches, router, heartbeats), eventLoop: loop.eventLoop)
        let mailbox = LoopMailbox(eventLoop: loop.eventLoop) { answers, hasNews in
            let (link, watches, router, _) = bound.value
            link.deliver(answers)
            if hasNews {
                watches.advance()
                router.advanceHealth()
            }
            // Answers may have caused new requests.
            link.endBurst()
        }
        watches.onWatchingChanged = { mailbox.setWatching($0) }
        member.attach(mailbox, at: index)
        let interval = TimeAmount(serving.progressInterval)
        loop.eventLoop.scheduleRepeatedTask(initialDelay: interval, delay: interval) { _ in bound.value.1.progressTick() }
        let patience = serving.settings.requestTimeout
        let electionTimeout = serving.settings.electionTimeout
        let often = TimeAmount.nanoseconds(min(electionTimeout.nanoseconds / 2, 500_000_000))
        loop.eventLoop.repeatAligned(every: often) {
            let (link, _, router, heartbeats) = bound.value
            link.lookForStall(requestTimeout: patience)
            link.withdrawAbandonedProposals()
            router.lookForLeader(now: SystemClock.now(), electionTimeout: electionTimeout)
            router.advanceHealth()
            heartbeats.advance(now: SystemClock.now())
            return nil
        }
    }

    var application: ServerApplication { ServerApplication(http2: pages ?? dispatcher, http1: http) }
}
