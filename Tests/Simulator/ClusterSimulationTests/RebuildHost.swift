import DataFiles
import Host
import Member
import OfflineMember
import Raft
import Rebuild
import Records
import Simulation
import WAL

@testable import ClusterSimulation

/// A machine, with the I/O of a ``MemberStartup`` and of a ``RebuildProcedure``. All decisions are theirs.
final class RebuildHost {
    static let data = DataDirectory("/data")

    let name: String
    let address: String
    var disk: FaultyDisk
    private unowned let world: RebuildWorld
    private(set) var isOff = false
    /// Why its member has exited. The next boot starts it again.
    private(set) var exit: String?
    /// Of the last command.
    private(set) var error = ""
    private(set) var outcome: RebuildOutcome?
    private(set) var isRunningCommand = false
    /// The command is killed before it performs an effect for which this is true.
    var kills: (RebuildEffect) -> Bool = { _ in false }
    /// Of the commands that are run from now on.
    var arguments = "latest"
    private var suspended: RebuildReport?
    private var life = 0
    private var command = 0

    init(name: String, address: String? = nil, disk: FaultyDisk, _ world: RebuildWorld) {
        (self.name, self.address, self.disk, self.world) = (name, address ?? name, disk, world)
    }

    private var cluster: SimulatedCluster { world.cluster }
    private var process: PeerCheck.Process { PeerCheck.Process(instance: "\(address)-\(life)", peerURLs: [url]) }
    var url: String { "http://\(address):2380" }
    var files: RebuildFiles { RebuildFiles(disk, Self.data) }
    var member: SimulatedMember? { cluster.members.first { $0.disk === disk && $0.isRunning } }
    var status: MemberStatus? { member?.published?.status }

    func powerOff() throws {
        kill()
        try stop(.mixed)
        disk.crash(.mixed, choosing: &world.random)
        isOff = true
    }

    func powerOn() {
        guard exchange(&isOff, with: false) else { return }
        start()
    }

    // MARK: the member's process

    func start() {
        var options = MemberStartup.Options()
        (options.process, exit) = (process, nil)
        drive(MemberStartup(files, options), .proceed)
    }

    private func stop(_ unsynced: UnsyncedWrites = .kept, exit: String? = nil) throws {
        if let member { try cluster.stop(member.id, unsynced) }
        (life, suspended, self.exit) = (life + 1, nil, exit)
    }

    private func restart() throws {
        try stop()
        start()
    }

    private func whileAlive(after span: Instant.Span, _ body: @escaping () throws -> Void) {
        cluster.schedule(after: span) { [unowned self, life] in if self.life == life { try body() } }
    }

    /// Each event is out of date when it arrives.
    private func drive(_ startup: MemberStartup, _ event: MemberStartup.Event) {
        whileAlive(after: world.delay()) { [unowned self] in
            var (startup, next) = (startup, MemberStartup.Event.proceed)
            switch startup.handle(event) {
            case .pause, .logRejoin: break
            case .announce(_, let report): suspended = report
            case .query(let initiator): next = .report(world.report(of: initiator))
            case .open:
                let own = try identity()
                (suspended, next) = (nil, .opened(cluster: own.cluster, member: own.member, members: own.members))
            case .inspectPeers(let check): next = .inspected(world.run(check), isVolumeSetAside: false, releaseProblem: nil)
            case .serve: return try serve()
            case .restart: return try restart()
            case .exitSuperseded: return try stop(exit: "superseded")
            case .fail(let failure): return try stop(exit: "\(failure)")
            case .repair, .replace, .setVolumeAside: throw Violation("startup", "\(name) is no pod, and is not damaged")
            }
            drive(startup, next)
        }
    }

    private func identity() throws -> (cluster: UInt64, member: MemberID, members: [MemberRecord]) {
        if try !WriteAheadLog.exists(disk, Self.data.walPath), let new = try ReplacementRecord.read(disk, Self.data) {
            return (new.cluster, new.newID ?? 0, new.others)
        }
        let log = try SoundLog(Self.data, on: disk)
        return (log.clusterID, log.memberID, log.members)
    }

    private func serve() throws {
        let (own, replacement) = (try identity(), try ReplacementRecord.read(disk, Self.data))
        let member = cluster.members.first { $0.id == own.member } ?? cluster.addMember(own.member)
        guard !member.isRunning else { throw Violation("duplicate", "two processes act as \(name)") }
        member.disk = disk
        member.adjustSettings = { [name] in ($0.clusterID, $0.name, $0.replacement) = (own.cluster, name, replacement) }
        try cluster.start(own.member)
        watch()
    }

    func watch() {
        whileAlive(after: .seconds(5)) { [unowned self] in
            guard let status else { return }
            let check = PeerCheck(
                cluster: status.clusterID, member: status.memberID, members: status.membership.members,
                record: try files.record(), process: process)
            switch world.run(check) {
            case .mayRun: watch()
            case .duplicate(let explanation): try stop(exit: explanation)
            case .superseded(let suspension):
                try? files.change(from: "", to: suspension)
                try stop(exit: "superseded")
            }
        }
    }

    /// What its peer port returns.
    func respond(_ request: SuspendRequest? = nil) -> RebuildResponse {
        guard !isOff, exit == nil else { return .silent(reason: "connection refused") }
        let running = member?.published.map { RebuildReport(running: $0, instance: process.instance) }
        guard let state = running ?? ((try? files.suspension())?.state == .waiting ? suspended : nil) else {
            return RebuildResponse(status: 503, body: [])
        }
        let json = RebuildResponse.json { () throws(RebuildError) in try files.completing(state, after: request) }
        if running != nil, request != nil, RebuildReport(json) != nil {
            whileAlive(after: world.delay()) { [unowned self] in try restart() }
        }
        return RebuildResponse(status: 200, body: json.bytes())
    }

    // MARK: commands

    func kill() { (command, isRunningCommand) = (command + 1, false) }

    /// Replaces the command that is running, if any.
    func run(_ kind: RebuildPlan.Kind, cancels: Bool = false) {
        guard !isOff else { return }
        kill()
        (error, outcome, isRunningCommand) = ("", nil, true)
        var request = RebuildRequest(
            kind, arguments: arguments, id: "\(address)-\(command)", name: name, time: 0, timeout: .seconds(15))
        (request.cancels, request.peerURLs) = (cancels, [url])
        drive(RebuildProcedure(request, files, seed: world.random.next()), .proceed, point: nil)
    }

    private func drive(_ procedure: RebuildProcedure, _ event: RebuildEvent, point: Int?) {
        cluster.schedule(after: world.delay()) { [unowned self, command] in
            guard self.command == command else { return }
            var (procedure, point) = (procedure, point)
            let effect = procedure.handle(event, now: cluster.now)
            if case .progress("ended the old cluster") = effect { world.founders.append(self) }
            guard !kills(effect) else { return kill() }
            do {
                guard let next = try perform(effect, &point) else { return kill() }
                drive(procedure, next, point: point)
            } catch let error as RebuildError { drive(procedure, .failed(error), point: point) }
        }
    }

    private func ownReport(after request: SuspendRequest? = nil) throws -> RebuildReport {
        guard member != nil else { return try files.completing(RebuildReport(stopped: Self.data, on: disk), after: request) }
        guard case .report(let report) = respond(request) else { throw RebuildError("the member refuses", isTemporary: true) }
        return report
    }

    private func perform(_ effect: RebuildEffect, _ point: inout Int?) throws -> RebuildEvent? {
        switch effect {
        case .survey: return .surveyed(RebuildSurvey(own: try ownReport()) { $0.map { world.query($0) } })
        case .select(let earlier):
            let chosen = earlier.flatMap { Int($0) } ?? world.backups.count - 1
            point = chosen
            return .selected(point: "\(chosen)")
        case .confirm: break
        case .build(let plan, let founder):
            world.lastPlan = plan
            if let point {
                try restore(world.backups[point].database, into: files.staged, as: founder)
            } else {
                _ = try RecoveredData(from: Self.data, into: files.staged, on: disk, as: founder, revisionBump: plan.revisionBump)
            }
        case .suspend(let requests):
            for (target, request) in requests {
                if request.suspension.isOwn {
                    _ = try ownReport(after: request)
                } else {
                    cluster.schedule(after: world.delay()) { [unowned world] in _ = world.query(target, request) }
                }
            }
        case .startMember: return .started(true)
        case .queryOwn: return .running(member == nil ? nil : try ownReport())
        case .query(let members): return .responses(members.map { world.query($0) })
        case .addLearner(let learner):
            let seat = SeatRequest(.command, old: nil, new: learner.id, peerURLs: learner.peerURLs)
            if let member { cluster.requestSeat(seat, through: member) { _ in } }
        case .progress, .wait: return .proceed
        case .report(let outcome): self.outcome = outcome
        case .fail(let reason):
            error = reason
            return nil
        case .exit: return nil
        }
        return .done
    }

    func restore(_ database: [UInt8], into directory: DataDirectory, as founder: MemberRecord) throws {
        try disk.createDirectory(directory.snapshotPath, permissions: 0o700)
        try disk.replace(directory.pageFilePath, with: database, in: directory.snapshotPath)
        try SnapshotRestoration.adopt(directory, on: disk, as: founder, revision: 1_000_000_000)
    }
}
