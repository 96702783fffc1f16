import Configuration
import Glibc
import HTTP
import Host
import LinuxHost
import Member
import NIOCore
import Pods
import Rebuild
import Records
import StateMachine
import Synchronization
import Telemetry

/// The I/O of a ``PodSupervisor``, for `--stateful-set-size-file`.
final class PodShell: Sendable {
    private typealias Running = (member: MemberThread, peers: PeerFront, restart: @Sendable () -> Void)

    private static let queryTimeout: Duration = .seconds(2)

    private let set: PodSet
    private let configuration: MemberConfiguration
    private let log: Log
    private let records: RecordClient?
    private let supervisor: Mutex<PodSupervisor>
    private let running: Mutex<Running?> = Mutex(nil)

    /// nil unless the configuration opts in.
    init?(_ configuration: MemberConfiguration, _ log: Log) throws(MemberFailure) {
        guard !configuration.statefulSetSizeFile.isEmpty else {
            if configuration.statefulSetBootstrapFile.isEmpty, !configuration.requiresAuthentication { return nil }
            throw .configuration("--stateful-set-bootstrap-file and --require-auth need --stateful-set-size-file")
        }
        guard configuration.walDirectory.isEmpty, configuration.pkiDirectory.isEmpty else {
            throw .configuration("--stateful-set-size-file cannot be combined with --wal-dir or --pki-dir")
        }
        guard !configuration.forceNewCluster else {
            throw .configuration(
                "--stateful-set-size-file cannot be combined with --force-new-cluster, with which each pod would remove the others: "
                    + "run quorate recover in one pod")
        }
        guard !configuration.requiresAuthentication || configuration.clientSecurity.requiresClientCertificate else {
            throw .configuration("--require-auth needs --client-cert-auth, because root has no password at first")
        }
        let named: [InitialMember]
        do { named = try configuration.verifyJoinExisting() } catch { throw .configuration(error.message) }
        let set: PodSet = try PodSet(named.map(\.named), own: configuration.name)
        let made: PodSupervisor = PodSupervisor(
            set, PodVolume(LinuxDisk(), configuration.directory), size: try Self.size(set, configuration).get(),
            requiresAuthentication: configuration.requiresAuthentication)
        (self.set, self.configuration, self.log) = (set, configuration, log)
        records = RecordClient(peerURL: set.own.peerURLs.first ?? "")
        supervisor = Mutex(made)
    }

    private var status: MemberStatus? { running.withLock { $0?.member }?.published.status }

    var report: PodReport { supervisor.withLock { [status] in $0.report(status) } }
    var reason: String? { supervisor.withLock { $0.reason } }
    var obstacleToReadiness: String? { supervisor.withLock { $0.obstacleToReadiness } }

    func wasDialled(by member: UInt64) { supervisor.withLock { $0.wasDialled(by: member) } }

    /// The peer routes before the member runs.
    func respond(to request: HTTPRequest) -> String? {
        switch request.path {
        case PodReport.peerPath: report.json.text()
        case RestoreChunk.peerPath where request.method == "POST":
            RestoreChunk(query: request.query, body: request.body).map { chunk in supervisor.withLock { $0.receive(chunk) } }
        case RebuildReport.peerPath, RebuildReport.suspendPath: report.unusedID == nil ? nil : RebuildResponse.withoutData.text()
        default: nil
        }
    }

    /// On an empty volume, waits until the pod may bootstrap, restore or join a cluster.
    func firstStart(_ network: PeerNetwork, _ doorkeeper: Doorkeeper) throws(MemberFailure) -> FirstStart {
        if records == nil, !configuration.statefulSetBootstrapFile.isEmpty {
            log.warn("outside Kubernetes, neither a ConfigMap nor the backup Service can prevent a second bootstrap")
        }
        var effects: [PodEffect] = try supervisor.withLock { (pod) throws(MemberFailure) in try pod.start(drawing: Self.newID()) }
        var pause: Int64 = 0
        while true {
            for case .open(let opening) in effects {
                let follows: Bool = configuration.compatibilityVersion == .automatic
                return FirstStart(
                    memberID: opening.member, clusterID: opening.cluster, founders: opening.founders,
                    remotes: opening.joined?.members ?? [],
                    behavesAs: opening.joined?.version.flatMap { follows && $0 >= .lowest ? $0 : nil })
            }
            doorkeeper.begin()
            usleep(UInt32(exchange(&pause, with: PodSupervisor.interval.nanoseconds) / 1_000))
            effects = try runRound(network)
        }
    }

    /// With the data open, and before the member votes. If this returns false, the process must restart.
    func mayRun(_ status: MemberStatus, _ network: PeerNetwork) throws(MemberFailure) -> Bool {
        try supervisor.withLock { (pod) throws(MemberFailure) in try pod.opened(status) }
        guard case .restart? = try runRound(network).last else { return true }
        try memberHasStopped()
        return false
    }

    /// It blocks.
    func recorded(_ network: PeerNetwork) -> SelfReplacement.Recorded? {
        let responses: [Int: PodReport] = (try? query(network, predecessors: []).wait())?.responses ?? [:]
        return supervisor.withLock { $0.recorded(in: responses) }
    }

    /// For a member that cannot start. If this returns true, the volume is empty, and the process must restart.
    func setAsideIfRemoved(_ network: PeerNetwork) -> Bool {
        let responses: [Int: PodReport] = (try? query(network, predecessors: []).wait())?.responses ?? [:]
        let effects: [PodEffect] = (try? supervisor.withLock { try $0.startFailed(responses) }) ?? []
        log.note(effects)
        return !effects.isEmpty
    }

    /// The timer ends with the event loop.
    func watch(_ member: MemberThread, _ peers: PeerFront, _ network: PeerNetwork, restart: @escaping @Sendable () -> Void) {
        running.withLock { $0 = (member, peers, restart) }
        let (loop, interval): (any EventLoop, TimeAmount) = (network.eventLoop, .nanoseconds(PodSupervisor.interval.nanoseconds))
        loop.scheduleRepeatedAsyncTask(initialDelay: interval, delay: interval) { [self] _ in
            member.background(on: loop) { [self] in readFiles() }.flatMap { [self] in query(network, predecessors: $0) }
                .flatMapThrowing { [self] in _ = try decide($0, on: loop) }
        }
    }

    func setAsideAfterStop(_ data: OldData) { supervisor.withLock { $0.setAsideAfterStop(data) } }

    func memberHasStopped() throws(MemberFailure) {
        log.note(try supervisor.withLock { (pod) throws(MemberFailure) in try pod.memberHasStopped() })
    }

    // MARK: a round

    private func runRound(_ network: PeerNetwork) throws(MemberFailure) -> [PodEffect] {
        guard let round = try? query(network, predecessors: readFiles()).wait() else { return [] }
        return try decide(round, on: network.eventLoop)
    }

    /// Returns the clusters that this one has replaced. It blocks.
    private func readFiles() -> [UInt64] {
        // In this order, a new size never comes with an old request.
        let size: Result<Int, MemberFailure> = Self.size(set, configuration)
        let bootstrap: Result<BootstrapSettings, MemberFailure> = bootstrapSettings()
        log.note(supervisor.withLock { $0.update(size: size, bootstrap: bootstrap) })
        return (try? configuration.rebuildFiles.record())?.predecessors ?? []
    }

    private static func size(_ set: PodSet, _ configuration: MemberConfiguration) -> Result<Int, MemberFailure> {
        let path: String = configuration.statefulSetSizeFile
        return Result { try set.size(in: SmallFile.contents(path, limit: 4096, waits: false)) }
            .mapError { .configuration("--stateful-set-size-file \(path): \($0)") }
    }

    private func bootstrapSettings() -> Result<BootstrapSettings, MemberFailure> {
        let path: String = configuration.statefulSetBootstrapFile
        guard !path.isEmpty else { return .success(BootstrapSettings()) }
        return Result {
            var settings: BootstrapSettings = try BootstrapSettings(parsing: SmallFile.contents(path, limit: 4096, waits: false))
            settings.wasRestoreRequested =
                try !settings.directory.isEmpty && LinuxDisk().exists(settings.directory + "/restore-requested")
            if records == nil { (settings.record, settings.backups) = (nil, nil) }
            return settings
        }.mapError { .configuration("--stateful-set-bootstrap-file \(path): \($0)") }
    }

    private func query(_ network: PeerNetwork, predecessors: [UInt64]) -> EventLoopFuture<PodSupervisor.Round> {
        var begun: PodSupervisor.Round = supervisor.withLock { [status] in $0.beginRound(status, predecessors: predecessors) }
        let peers: PeerFront? = running.withLock { $0?.peers }
        begun.connected = Set((begun.own.cluster?.members ?? []).map(\.id).filter { peers?.connectedSince($0) != nil })
        let responses: [EventLoopFuture<(Int, PodReport?)>] = set.ordinalsToQuery(begun.own).map { ordinal in
            let pod: MemberRecord = MemberRecord(id: 0, peerURLs: set.pods[ordinal].peerURLs)
            return network.request("GET", PodReport.peerPath, to: pod, timeout: Self.queryTimeout)
                .map { (ordinal, PodReport(decodingJSON: $0.body)) }.recover { _ in (ordinal, nil) }
        }
        return EventLoopFuture.whenAllSucceed(responses, on: network.eventLoop).map { [begun] responses in
            responses.reduce(into: begun) { $0.responses[$1.0] = $1.1 }
        }
    }

    /// Carries out the effects, and returns them for the start, which opens the member and restarts by itself.
    private func decide(_ round: PodSupervisor.Round, on loop: any EventLoop) throws(MemberFailure) -> [PodEffect] {
        let effects: [PodEffect] = try supervisor.withLock { (pod) throws(MemberFailure) in
            try pod.decide(round, at: SystemClock.now(), drawing: Self.newID())
        }
        log.note(effects)
        let running: Running? = running.withLock { $0 }
        let done: @Sendable (MemberAnswer) -> Void = { [self] answer in
            log.note(supervisor.withLock { $0.finished(answer, at: SystemClock.now()) })
        }
        for effect in effects {
            switch effect {
            case .restart: running?.restart()
            case .submit(let command): running?.peers.submit(command, done)
            case .propose(let request): running?.peers.propose(request, done)
            case .call(let call, let settings):
                let send: @Sendable () -> Void = { [self] in
                    records?.send(call, settings, on: loop).whenSuccess { [self] outcome in
                        supervisor.withLock { $0.finished(call, outcome, at: SystemClock.now()) }
                    }
                }
                if let running { _ = running.member.background(on: loop, send) } else { send() }
            case .open, .log: break
            }
        }
        return effects
    }

    private static func newID() -> UInt64 { SeatRequest.newID(random: SystemRandom.number(), isStandby: false) }
}
