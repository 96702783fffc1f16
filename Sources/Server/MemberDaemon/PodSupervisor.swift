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

/// Carries out the steps of ``PodRule``, for `--stateful-set-size-file`.
final class PodSupervisor: Sendable {
    private struct State {
        var report: PodReport
        /// Replaces the report's state once the member runs.
        var member: MemberThread?
        var reason: String?
        var lastLogged: (reason: String, time: Instant)?
        var hasReadSize: Bool = true
        /// The member is working on a change of membership.
        var isChanging: Bool = false
        /// To be set aside when the member has stopped.
        var oldData: PodVolume.OldData?
    }

    private static let interval: TimeAmount = .milliseconds(500)
    private static let queryTimeout: Duration = .seconds(2)
    private static let reminderInterval: Instant.Span = .seconds(60)

    private let set: PodSet
    private let volume: PodVolume
    private let files: RebuildFiles
    private let configuration: MemberConfiguration
    private let log: Log
    private let state: Mutex<State>

    /// nil unless the configuration opts in.
    init?(_ configuration: MemberConfiguration, _ log: Log) throws(MemberFailure) {
        guard !configuration.statefulSetSizeFile.isEmpty else { return nil }
        guard configuration.walDirectory.isEmpty, configuration.pkiDirectory.isEmpty else {
            throw .configuration("--stateful-set-size-file cannot be combined with --wal-dir or --pki-dir")
        }
        guard !configuration.forceNewCluster else {
            throw .configuration(
                "--stateful-set-size-file cannot be combined with --force-new-cluster, with which each pod would remove the others: "
                    + "run quorate recover in one pod")
        }
        let named: [InitialMember]
        do { named = try configuration.verifyJoinExisting() } catch { throw .configuration(error.message) }
        let set: PodSet = try PodSet(named.map(\.named), own: configuration.name)
        let size: Int = try Self.size(set, configuration)
        (self.set, self.configuration, self.log, files) = (set, configuration, log, configuration.rebuildFiles)
        volume = PodVolume(LinuxDisk(), configuration.directory)
        state = Mutex(State(report: PodReport(peerURLs: set.own.peerURLs, size: size, state: .closed)))
    }

    var report: PodReport {
        state.withLock { state in
            var report: PodReport = state.report
            if let member = state.member { report.state = .open(PodReport.Cluster(member.published.status)) }
            return report
        }
    }

    /// What the pod is waiting for.
    var reason: String? { state.withLock { $0.reason } }

    /// The peer routes before the member runs.
    func respond(to request: HTTPRequest) -> String? {
        if request.path == PodReport.peerPath { return report.json.text() }
        let isOfRebuild: Bool = request.path == RebuildReport.peerPath || request.path == RebuildReport.suspendPath
        return isOfRebuild && report.unusedID != nil ? RebuildResponse.withoutData.text() : nil
    }

    // MARK: before the member runs

    /// On an empty volume, waits until the pod may bootstrap or join a cluster.
    func firstStart(_ network: PeerNetwork, _ doorkeeper: Doorkeeper) throws(MemberFailure) -> FirstStart {
        while true {
            let found: PodReport.State = try volume.state(drawing: Self.newID())
            state.withLock { $0.report.state = found }
            guard case .empty(let id, _) = found else { return FirstStart(founders: try volume.identity()?.founders ?? []) }
            doorkeeper.begin()
            switch stepNow(network) {
            case .bootstrap(let founders):
                close("bootstrapping a cluster, because all volumes are empty")
                try volume.store(PodVolume.Identity(id: id, founders: founders))
                return FirstStart(
                    memberID: id, clusterID: MemberIdentity.clusterID(members: founders.map(\.id)), founders: founders)
            case .join(let cluster):
                if let reason = cluster.version?.refusalAsUnknown("the cluster") { throw .configuration(reason) }
                close("joining the cluster")
                try volume.store(PodVolume.Identity(id: id))
                let follows: Bool = configuration.compatibilityVersion == .automatic
                let version: ClusterVersion? = cluster.version.flatMap { follows && $0 >= .lowest ? $0 : nil }
                return FirstStart(memberID: id, clusterID: cluster.id, remotes: cluster.members, behavesAs: version)
            case .drawNewID: try volume.store(PodVolume.Identity(id: Self.newID()))
            case .wait(let reason): wait(for: reason)
            case .run, .setAside, .addLearner, .remove: break
            }
            usleep(UInt32(Self.interval.nanoseconds / 1_000))
        }
    }

    /// With the data open, and before the member votes. If this returns false, the process must restart.
    func mayRun(_ status: MemberStatus, _ network: PeerNetwork) throws(MemberFailure) -> Bool {
        try volume.markIdentityAsUsed()
        state.withLock { $0.report.state = .open(PodReport.Cluster(status)) }
        guard case .setAside(let data) = stepNow(network) else { return true }
        try setAside(data)
        return false
    }

    private func close(_ message: String) {
        log.info(message)
        state.withLock { ($0.report.state, $0.reason) = (.closed, nil) }
    }

    private func stepNow(_ network: PeerNetwork) -> PodRule.Step {
        let predecessors: [UInt64] = readFiles()
        return (try? nextStep(predecessors, network).wait()) ?? .run
    }

    private static func newID() -> UInt64 {
        let id: UInt64 = SystemRandom.number()
        return id == 0 || MemberIdentity.isStandbyID(id) ? newID() : id
    }

    // MARK: while it runs

    /// The timer ends with the event loop.
    func watch(_ member: MemberThread, _ peers: PeerFront, _ network: PeerNetwork, restart: @escaping @Sendable () -> Void) {
        state.withLock { $0.member = member }
        network.eventLoop.scheduleRepeatedAsyncTask(initialDelay: Self.interval, delay: Self.interval) { [self] _ in
            member.background(on: network.eventLoop) { [self] in readFiles() }.flatMap { [self] in nextStep($0, network) }
                .map { [self] step in
                    switch step {
                    case .wait(let reason): return wait(for: reason)
                    case .setAside(let data):
                        setAsideAfterStop(data)
                        restart()
                    case .addLearner(let learner):
                        let name: String = set.ordinal(of: learner).map { set.pods[$0].name } ?? learner.label
                        change(.changeMembership(.add(learner)), "adding a learner", learner.id, "\(name) is empty", peers)
                    case .remove(let id, let reason):
                        change(.leave(MemberIdentity.text(id)), "removing a member", id, reason, peers)
                    case .run, .bootstrap, .join, .drawNewID: break
                    }
                    state.withLock { $0.reason = nil }
                }
        }
    }

    private func change(_ command: MemberCommand, _ message: String, _ id: UInt64, _ reason: String, _ peers: PeerFront) {
        guard !state.withLock({ exchange(&$0.isChanging, with: true) }) else { return }
        peers.submit(command) { [self] answer in
            state.withLock { $0.isChanging = false }
            switch answer {
            case .refused(let error): remind("\(reason), but \(message) failed: \(error.message)")
            case .leaveEnded(.retry(let problem)), .leaveEnded(.refused(let problem)):
                remind("\(reason), but \(message) failed: \(problem)")
            default: log.info("finished \(message)", ["member-id": .id(id), "reason": .string(reason)])
            }
        }
    }

    func setAsideAfterStop(_ data: PodVolume.OldData) { state.withLock { $0.oldData = $0.oldData ?? data } }

    func memberHasStopped() throws(MemberFailure) {
        if let data = state.withLock({ $0.oldData }) { try setAside(data) }
    }

    // MARK: any time

    func setAside(_ data: PodVolume.OldData) throws(MemberFailure) {
        let reason: String = data == .removed ? "the member was removed" : "it belongs to another cluster than the other pods'"
        let path: String = try volume.setAside(data)
        log.warn("set the volume's data aside", ["reason": .string(reason), "path": .string(path)])
    }

    private func nextStep(_ predecessors: [UInt64], _ network: PeerNetwork) -> EventLoopFuture<PodRule.Step> {
        let own: PodReport = report
        let responses: [EventLoopFuture<(Int, PodReport)?>] = set.ordinalsToQuery(own).map { ordinal in
            let pod: MemberRecord = MemberRecord(id: 0, peerURLs: set.pods[ordinal].peerURLs)
            return network.request("GET", PodReport.peerPath, to: pod, timeout: Self.queryTimeout)
                .map { PodReport(decodingJSON: $0.body).map { (ordinal, $0) } }.recover { _ in nil }
        }
        return EventLoopFuture.whenAllSucceed(responses, on: network.eventLoop).map { [self] responses in
            PodRule(set, own: own, responses: Dictionary(responses.compactMap(\.self)) { first, _ in first })
                .next(learnerLimit: Int(clamping: configuration.maxLearners), predecessors: predecessors)
        }
    }

    /// Updates the size, and returns the clusters that this one has replaced. It blocks.
    private func readFiles() -> [UInt64] {
        do throws(MemberFailure) {
            let size: Int = try Self.size(set, configuration)
            let old: Int = state.withLock { state in
                state.hasReadSize = true
                return exchange(&state.report.size, with: size)
            }
            if old != size { log.info("the size has changed", ["size": .int(size)]) }
        } catch {
            let isNew: Bool = state.withLock { state in
                state.report.size = 0
                return exchange(&state.hasReadSize, with: false)
            }
            if isNew { log.error("cannot read the size; the number of members stays", ["error": .error(error)]) }
        }
        return (try? files.record())?.predecessors ?? []
    }

    private static func size(_ set: PodSet, _ configuration: MemberConfiguration) throws(MemberFailure) -> Int {
        let path: String = configuration.statefulSetSizeFile
        do { return try set.size(in: SmallFile.contents(path, limit: 4096, waits: false)) } catch {
            throw .configuration("--stateful-set-size-file \(path): \(error)")
        }
    }

    private func wait(for reason: String) {
        state.withLock { $0.reason = reason }
        remind(reason)
    }

    private func remind(_ reason: String) {
        let now: Instant = SystemClock.now()
        let isDue: Bool = state.withLock { state in
            if let last = state.lastLogged, last.reason == reason, now - last.time < Self.reminderInterval { return false }
            state.lastLogged = (reason, now)
            return true
        }
        if isDue { log.warn("the pod is waiting", ["reason": .string(reason)]) }
    }
}
