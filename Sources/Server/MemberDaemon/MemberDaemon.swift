import Activity
import Admission
import Authentication
import Budget
import Bytes
import ClientAPI
import Configuration
import Daemon
import Enrolment
import EtcdAPI
import Glibc
import HTTP
import Host
import LinuxHost
import MVCC
import Member
import NIOCore
import PageStore
import Polling
import Records
import Synchronization
import TLS
import Telemetry
import Tenants

/// One member as a process: creates its components, connects them, and stops them in order.
public final class MemberDaemon: Sendable {
    /// As it was at the start.
    private let configuration: MemberConfiguration
    private let runningSettings: RunningSettings<MemberConfiguration>
    private let instruments: Instruments
    private let clientBudget: MemoryBudget
    private let limits: LimitEnforcer
    private let notifier = ServiceNotifier()
    /// Listening sockets that systemd opened.
    private let inheritedSockets: InheritedSockets
    /// Their names, which are the kinds of listeners a member has.
    public static let socketNames = ["client", "peer", "metrics"]
    private let ending: MemberEnding
    private let repair: AutomaticRepair
    private let running = Mutex<MemberThread?>(nil)
    /// Set at the start, with `--stateful-set-size-file`.
    private let supervisor: Mutex<PodShell?> = Mutex(nil)
    /// Who belonged to the cluster when this member joined it.
    private let known = Mutex<[MemberRecord]>([])

    public init(
        _ configuration: MemberConfiguration, version: BuildVersion, log: Log, inheritedSockets: InheritedSockets,
        repairRequest: RepairRequest?, restartMethod: RestartMethod,
        rereadConfiguration: @escaping @Sendable () throws(ConfigurationError) -> MemberConfiguration
    ) {
        self.configuration = configuration
        self.inheritedSockets = inheritedSockets
        instruments = Instruments(configuration, version: version, log: log)
        clientBudget = .forClients(
            bytes: configuration.clientMemoryBytes, log: log, registry: instruments.registry, prefix: "quorate_server")
        limits = LimitEnforcer(configuration.limits, instruments.registry, log)
        runningSettings = RunningSettings(configuration)
        repair = AutomaticRepair(repairRequest, configuration, log, instruments.metrics, notifier)
        let restarter: Restarter = Restarter(
            method: restartMethod, check: RestartCheck(current: configuration, inherited: inheritedSockets),
            sockets: RetainedSockets(inheritedSockets), log: log, rereadConfiguration: rereadConfiguration)
        ending = MemberEnding(configuration, log, notifier, repair, restarter)
    }

    /// Event loops for clients: one for each core that the member may use. Each costs memory and timers even when idle, hence the limit.
    /// Asked once: the answer takes the system two files.
    static let loopCount = max(1, min(TestHooks.cores ?? min(System.coreCount, CPUAffinity.coreCount() ?? .max), 16))

    private var log: Log { instruments.log }
    private var metrics: MemberMetrics { instruments.metrics }
    private var activity: ActivityHub { instruments.activity }
    private var server: ServerConfiguration { ServerConfiguration(configuration, instruments, budget: clientBudget) }
    private var pod: PodShell? { supervisor.withLock { $0 } }
    private var remotes: [MemberRecord] { known.withLock { $0 } }
    private var startLog: StartLog { StartLog(configuration: configuration, log: log) }
    private var status: MemberStatus? { running.withLock { $0 }?.published.status }

    /// Runs until a signal or a failure; returns the exit code.
    public func run() -> Int32 {
        HeapTrimmer.prepareAllocator()
        installSIGBUSHandler(exitCode: ExitCode.diskFailure, marker: configuration.directory.readErrorPath)
        ProcessSignals.install { [self] wish in if case .stop = wish { ending.abandonStart() } }
        if configuration.memoryLock, let problem = System.lockMemory() { return ending.report(.configuration(problem)) }
        startLog.tellSettings(instruments.version, metrics)
        signal(SIGPIPE, SIG_IGN)
        if let problem = activity.audit.open(configuration.audit) {
            return ending.report("cannot start", problem, ExitCode.after(outputs: configuration.outputFiles))
        }
        MemberRenewal.start(configuration, log)
        let required: StartRequirements
        do { required = try StartRequirements(configuration, inheritedSockets, log) } catch {
            return ending.report(error.message, error.reason, error.exitCode)
        }
        let tls: MemberTLS = required.tls
        supervisor.withLock { $0 = required.pod }
        WorkerPool.background.reserveThread()
        let sockets: MemberSockets
        do { sockets = try MemberSockets(configuration, required.listeners) } catch { return ending.report(listenError: error) }
        let network = PeerNetwork(tls, localAddress: localAddress(), quota: configuration.effectiveQuotaBytes, log)
        defer { network.stop() }
        let doorkeeper: Doorkeeper
        do { doorkeeper = try Doorkeeper(sockets, tls, on: network.group, server, pod) } catch {
            return ending.report(listenError: error)
        }
        let opener: DirectoryOpener = DirectoryOpener(
            configuration: configuration, log: log, metrics: metrics, notifier: notifier, clientBudget: clientBudget)
        switch StartupShell(opener: opener, repair: repair, ending: ending, pod: pod, network: network, doorkeeper: doorkeeper)
            .run()
        {
        case .exit(let code): return code
        case .serve(let opened, let remotes):
            known.withLock { $0 = remotes }
            ExitNote(in: configuration.pkiDirectory).clear()
            return serve(opened, tls, required.tokens, network, sockets.adding(doorkeeper.leave()))
        }
    }

    /// Where connections to other members are to come from, if the configuration says so.
    private func localAddress() -> String? {
        guard configuration.featureGates.isEnabled(.setMemberLocalAddress) else { return nil }
        if let address = configuration.memberLocalAddress {
            log.info("setting member local address", ["LocalAddr": .string(address)])
            return address
        }
        log.warn("unable to set a member local address due to lack of suitable local addresses")
        return nil
    }

    private func serve(
        _ opened: consuming OpenedMember, _ tls: MemberTLS, _ tokens: TokenKeeper, _ network: PeerNetwork,
        _ sockets: MemberSockets
    )
        -> Int32
    {
        let settings = opened.settings
        metrics.behaves(as: settings.behavesAs.description)
        let events = MemberEventLog(
            log, metrics, settings, version: opened.firstPublished.status.membership.clusterVersion)
        let currentFile = CurrentPageFile(opened.pageFile)
        let workers = WorkerThreads()
        let pages = PageThread()
        let member = MemberThread(
            first: opened.firstPublished, settings: settings, pages: pages, workers: workers,
            tokens: tokens, budget: clientBudget,
            onEvent: { [self] in note($0, in: events, workers) },
            onEnd: { [self] in
                if let failure = $0 { ending.end(with: failure) }
            })
        running.withLock { $0 = member }
        let group = PollingEventLoopGroup(count: MemberDaemon.loopCount, name: "clients", errandStack: Member.stackForLightTurns)
        let storedMembers: [MemberRecord] = opened.storedMembers
        let sharing: SharingShell? = tls.revocation.map {
            SharingShell(runningSettings, member.published.status, storedMembers: storedMembers, $0, network, log)
        }
        let disks: DiskWatch = DiskWatch(configuration, instruments.registry, log)
        let summary: SummarySource = SummarySource(member, instruments, disks)
        let front: ClientFront
        let peers: PeerFront
        let serving: Serving
        do {
            serving = Serving(
                configuration, instruments, server, limits, member, settings, identification(tokens),
                passwords(workers.passwords), pod, summary
            ) { currentFile.openReaders }
            peers = try PeerFront(
                configuration, log, network, member, serving, opened.opening, tls, sockets, ending, sharing, pod, remotes: remotes
            )
            sharing?.start(member) { [peers] in peers.connectedSince($0) != nil }
            front = try ClientFront(runningSettings, log, member, group, serving, tls, sockets, sharing)
        } catch {
            return ending.report(listenError: error)
        }
        let control: ControlSocket? = listenForCommands(member, peers, sharing)
        let threads = start(opened, member, pages, currentFile)
        instruments.certificates.start(
            tls.certificateSources, metrics.certificateExpiry, log, on: network.eventLoop, pool: workers.background)
        instruments.registry.gauge(
            "quorate_server_auto_compaction_enabled", "1 if auto-compaction-retention or nospace-auto-compact is set."
        ).set(configuration.autoCompaction != nil || configuration.nospaceAutoCompact)
        MemberWarnings.start(configuration, log, member, network, remotes: remotes, secondsToQuota: summary.secondsToQuota)
        disks.start(member, on: network.eventLoop)
        limits.startUpkeep(member, on: network.eventLoop)
        peers.rebuilds.watch(on: network.eventLoop) { peers.connectedSince($0) != nil }
        pod?.watch(member, peers, network, restart: ending.restart)
        activity.tracer?.start(on: network.eventLoop)
        front.startServing()
        startLog.tellAddresses(settings)
        notifier.observe(member, pages, group, peers: network.eventLoop, instruments, configuration.readyWhen)
        workers.trimHeapPeriodically(on: network.eventLoop)
        if configuration.readyWhen == .serving { notifier.post(.ready) }
        let reloader: Reloader = Reloader(
            settings: runningSettings, read: ending.restarter.rereadConfiguration, limits: limits, instruments: instruments,
            notifier: notifier)
        ProcessSignals.install { [self] wish in
            switch wish {
            case .stop: ending.stopAsked()
            case .reload: reloader.reload(member, pages, group, tls)
            }
        }
        return waitForEnd { hasFailed in
            control?.close()
            // Nobody is left to answer or to hand over to, and the page file's thread may never return from a broken disk.
            if hasFailed { return front.drain(within: MemberDaemon.farewell) }
            sharing?.stop()
            hangUp(peers, front, settings)
            member.inbox.stop()
            activity.tracer?.flush()
            threads.member.join()
            pages.stop()
            threads.pages.join()
            peers.stop()
            try? group.syncShutdownGracefully()
            workers.stop()
        }
    }

    private func listenForCommands(_ member: MemberThread, _ peers: PeerFront, _ sharing: SharingShell?) -> ControlSocket? {
        let page: SettingsPage = SettingsPage { [self] in runningSettings.pending(in: try ending.restarter.nextConfiguration()) }
        return ControlSocket.listen(in: configuration.directory, peers.network, member, server, log) { [self] link, secret in
            ControlRouter(
                link, name: configuration.name, peers.restarts.value, peers.rebuilds, sharing, page, activity.audit, log,
                secret: secret)
        }
    }

    private func start(
        _ opened: consuming OpenedMember, _ member: MemberThread, _ pages: PageThread, _ currentFile: CurrentPageFile
    ) -> (member: DaemonThread, pages: DaemonThread) {
        let opening = opened.opening
        let committer = SingleUse(PageCommitter(opened.pageFile))
        let pagesRunning = DaemonThread.start("page-file") { [self] in
            let watch = DirectoryWatch(opening.disk, opening.directory)
            pages.run(committer.take(), opening, watch, outcomes(for: member, currentFile))
        }
        let box = SingleUseMember(opened)
        return (DaemonThread.start("member", stack: stackForLog) { member.run(box.take()) }, pagesRunning)
    }

    /// Returns the exit code, after `close` has ended what serves; it is told whether the member has failed.
    private func waitForEnd(close: (Bool) -> Void) -> Int32 {
        let (code, hasFailed): (Int32, Bool) = ending.wait()
        notifier.stopObserving()
        startLog.tellEnd("closing etcd server")
        log.info("closing the member", ["name": .string(configuration.name)])
        close(hasFailed)
        activity.audit.close()
        log.info("closed the member", ["name": .string(configuration.name)])
        startLog.tellEnd("closed etcd server")
        do throws(MemberFailure) { try pod?.memberHasStopped() } catch { return ending.report(error) }
        return ending.finish(code)
    }

    private func identification(_ tokens: TokenKeeper) -> CallerIdentification {
        // A name counts where every client had to prove it.
        let byCertificate = configuration.clientSecurity.requiresClientCertificate
        return CallerIdentification(
            tokens, now: SystemClock.now, certificateName: byCertificate ? MemberTLS.commonName : nil,
            isJoinedProxy: MemberTLS.isJoinedProxy)
    }

    private func passwords(_ workers: PasswordWorkers) -> Passwords {
        let log = log
        return Passwords(workers, cost: Int(clamping: configuration.bcryptCost)) { user, client in
            log.warn(
                "invalid authentication was requested", ["user": .string(KeyText.name(user)), "remote-addr": .string(client)])
        }
    }

    /// What the page file's thread tells.
    private func outcomes(for member: MemberThread, _ currentFile: CurrentPageFile) -> PageThread.Outcomes {
        PageThread.Outcomes(
            committed: { commit in member.inbox.add { $0.commits.append(commit) } },
            installed: { snapshot in
                currentFile.replace(snapshot.pageFile)
                member.inbox.add { $0.installations.append(snapshot) }
            },
            looked: { [log] lostPath in
                guard member.tell(directoryIsLost: lostPath != nil) else { return }
                if let lostPath {
                    log.error(
                        "the data directory was deleted or replaced while in use; the member rejects writes",
                        ["path": .string(lostPath)])
                } else {
                    log.warn("the data directory is available again")
                }
            },
            failed: { [log] error in
                log.error("page file failure", ["error": .error(error)])
                member.inbox.fail(MemberFailure(ofPageThread: error))
            })
    }

    /// A stop's part that others notice.
    private func hangUp(_ peers: PeerFront, _ front: ClientFront, _ settings: MemberSettings) {
        notifier.post(.progress("transferring leadership"))
        peers.handOver(within: settings.requestTimeout)
        notifier.post(.progress("closing client connections"))
        front.stop(within: .seconds(5))
        notifier.post(.progress("closing the data directory"))
    }

    /// How long answers that are on their way may take when the member has failed.
    private static let farewell = Duration.milliseconds(200)

    private func note(_ event: MemberEvent, in events: MemberEventLog, _ workers: WorkerThreads) {
        // First, so that a request which follows the log line is not taken for one that waited for the start.
        if case .ready = event { activity.slowRequests.memberIsReady() }
        events.note(event)
        switch event {
        case .ready:
            if pod == nil, let status { ContradictedSettings(configuration: configuration, log: log).warn(status) }
            if configuration.readyWhen != .serving { notifier.post(.ready) }
            // Replaying the log at startup leaves much free heap behind.
            workers.background.submit { _ in HeapUsage.giveBack() }
        case .dataVerification(let result):
            if result.verdict == .verified { repair.dataIsVerified() }
            guard result.outcome != .none else { return }
            ending.endCorrupt(isRepairable: result.outcome == .repair)
        case .replacementFinished:
            workers.background.submit { [self] _ in
                do throws(DiskError) { try LinuxDisk().remove(ReplacementRecord.path(in: configuration.directory)) } catch {
                    log.warn("cannot remove the record of a finished replacement", ["error": .error(error)])
                }
            }
        case .moveFinished: workers.background.submit { [self] _ in configuration.finishMove(log) }
        case .restarting: ending.restartOnRequest()
        case .removed where pod != nil:
            pod?.setAsideAfterStop(.removed)
            ending.restart()
        case .removed: ending.endRemoved()
        default: break
        }
    }
}

/// The page file of the moment, for metrics: a leader's snapshot replaces it.
private final class CurrentPageFile: Sendable {
    private let file: Mutex<PageFile>
    init(_ file: PageFile) { self.file = Mutex(file) }
    func replace(_ newFile: PageFile) { file.withLock { $0 = newFile } }
    var openReaders: Int { file.withLock { $0 }.openReaders }
}

/// A value handed to exactly one other thread.
private final class SingleUse<Value>: @unchecked Sendable {
    // Set before the thread that takes it is started, and taken once: the start is the hand-over.
    private var value: Value?
    init(_ value: Value) { self.value = value }
    func take() -> Value {
        defer { value = nil }
        return value!
    }
}

/// The same for an opened member, which cannot be copied.
private final class SingleUseMember: @unchecked Sendable {
    // As above.
    private var value: OpenedMember?
    init(_ value: consuming OpenedMember) { self.value = consume value }
    func take() -> OpenedMember { value.take()! }
}

extension GRPCMethod.Kind {
    init(_ kind: Procedure.Kind) {
        self =
            switch kind {
            case .unary: .unary
            case .clientStream: .clientStream
            case .serverStream: .serverStream
            case .bidirectional: .bidirectionalStream
            }
    }
}
