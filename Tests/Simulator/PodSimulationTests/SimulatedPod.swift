import EtcdAPI
import Host
import Member
import Pods
import Raft
import Records
import Simulation
import StateMachine

@testable import ClusterSimulation

/// A pod and its volume, in place of `PodShell`. The supervisor, the volume's files and the member are the real ones.
final class SimulatedPod {
    static let named = (0..<7).map { NamedMember(name: "set-\($0)", peerURLs: ["http://set-\($0):2380"]) }

    let set: PodSet
    private unowned let world: PodWorld
    private(set) var disk = FaultyDisk(sparesReads: true)
    /// The ID that was last seen on this volume.
    private(set) var id: MemberID?
    var size = 0
    /// nil while the process is down.
    private var supervisor: PodSupervisor?
    private var life = 0
    private var startsAt = Instant(nanoseconds: 0)

    init(_ ordinal: Int, _ world: PodWorld) throws {
        set = try PodSet(Self.named, own: Self.named[ordinal].name)
        self.world = world
    }

    private var cluster: SimulatedCluster { world.cluster }
    var volume: PodVolume { PodVolume(disk, DataDirectory("/data")) }
    var member: SimulatedMember? { cluster.members.first { $0.id == id && $0.disk === disk } }
    var status: MemberStatus? { member?.published?.status }
    var isServing: Bool { report?.cluster?.isServing == true }
    var oldData: [String] { ((try? disk.list("/data")) ?? []).filter { $0 != "member" } }

    var report: PodReport? { supervisor?.report(status) }
    var reason: String? { supervisor?.reason }
    var isReady: Bool { isServing && supervisor?.obstacleToReadiness == nil }

    func wasDialled(by pod: SimulatedPod) { if status != nil, let id = pod.status?.memberID { supervisor?.wasDialled(by: id) } }

    // MARK: what Kubernetes and the machine do

    func stop(_ unsynced: UnsyncedWrites = .kept, for span: Instant.Span = .seconds(1)) throws {
        if let member, member.isRunning { try cluster.stop(member.id, unsynced) }
        disk.clearFaults()
        disk.crash(unsynced, choosing: &world.random)
        (supervisor, startsAt) = (nil, cluster.now + span)
        life += 1
    }

    func loseVolume() throws {
        try stop()
        (disk, id) = (FaultyDisk(sparesReads: true), nil)
        size = world.size
    }

    /// One of the WAL records that the stopped member needs.
    func damageLog() throws {
        let path = try "/data/member/wal/" + (disk.list("/data/member/wal").last { $0.hasSuffix(".wal") } ?? "")
        guard let found = disk.contents(path)?.firstRange(of: Array("key".utf8)) else { throw Violation("test", "no write") }
        disk.damage(path, .flipped, at: found.lowerBound, bit: 0)
        member?.isExpectedToFail = true
    }

    func tick(isScheduled: Bool) throws {
        // A member that has replaced itself has a successor on the same volume.
        if member?.isGone == true, let successor = cluster.members.last(where: { $0.disk === disk && $0.isRunning }) {
            id = successor.id
        }
        if supervisor == nil {
            if isScheduled, startsAt <= cluster.now { try crashing(start) }
        } else if !isScheduled {
            try stop()
        } else if report?.unusedID == nil, let member, !member.isRunning, member.recovery == nil {
            try crashing {
                if member.isGone { supervisor?.setAsideAfterStop(.removed) }
                _ = try supervisor?.memberHasStopped()
                try stop()
            }
        }
    }

    /// A disk fault stands for a power failure at that step.
    private func crashing(_ body: () throws -> Void) throws {
        let failures = disk.injectedFailures
        do { try body() } catch is MemberFailure where disk.injectedFailures > failures {
            try stop(.mixed)
        }
    }

    // MARK: the shell

    private func start() throws {
        supervisor = PodSupervisor(
            set, volume, size: size, requiresAuthentication: world.requiresAuthentication)
        try perform(supervisor?.start(drawing: world.newID()))
        poll()
    }

    private func open(_ opening: PodEffect.Opening) throws {
        // Restored files bring their own ID.
        if opening.member == 0, let restored = world.installation.restoredMember(on: disk) { id = restored }
        guard let id else { throw Violation("identity", "\(set.own.name) has data, but never had an ID") }
        let member = self.member ?? cluster.addMember(id)
        (member.disk, member.initialMembers, member.isGone, member.crashOnDiskFault) = (disk, opening.founders, false, .mixed)
        member.adjustSettings = { [name = set.own.name] in
            ($0.clusterID, $0.name, $0.autoPromote, $0.allowsTwoVoters, $0.learnerLimit) = (opening.cluster, name, true, true, 8)
            $0.replacesDamagedMembers = true
        }
        (member.hasUnit, member.drawID) = (member.isExpectedToFail, world.newID)
        try cluster.start(id)
        guard member.recovery == nil else { return }
        guard let status, member.isRunning else { return try stop() }
        try supervisor?.opened(status)
        world.usedIDs.insert(id)
        guard var round = beginRound(nil) else { return }
        for other in set.ordinalsToQuery(round.own) { round.responses[other] = world.response(of: other, to: self) }
        try decide(round)
    }

    private func beginRound(_ status: MemberStatus?) -> PodSupervisor.Round? {
        _ = supervisor?.update(size: .success(size), bootstrap: .success(world.installation.settings))
        return supervisor?.beginRound(status, predecessors: [])
    }

    /// The responses are taken at different times, and are old when the pod acts on them.
    private func poll() {
        guard var round = beginRound(status) else { return }
        let duration = latency()
        for other in set.ordinalsToQuery(round.own) {
            after(.milliseconds(Int64.random(in: 0..<duration, using: &world.random))) { [unowned self] in
                round.responses[other] = world.response(of: other, to: self)
            }
        }
        after(.milliseconds(duration)) { [unowned self] in
            after(PodSupervisor.interval) { [unowned self] in poll() }
            try decide(round)
        }
    }

    private func latency() -> Int64 { Int64.random(in: 2...(world.isSlow ? 2_000 : 20), using: &world.random) }

    /// Unless the process has stopped by then.
    private func after(_ delay: Instant.Span, _ body: @escaping () throws -> Void) {
        cluster.schedule(after: delay) { [unowned self, life] in if self.life == life { try crashing(body) } }
    }

    private func decide(_ round: PodSupervisor.Round) throws {
        try perform(supervisor?.decide(round, at: cluster.now, drawing: world.newID()))
    }

    private func perform(_ effects: [PodEffect]?) throws {
        id = report?.unusedID ?? id
        for effect in effects ?? [] {
            try world.check(effect, of: self)
            switch effect {
            case .open(let opening): try open(opening)
            case .restart:
                if let member, member.isRunning { try cluster.stop(member.id) }
                _ = try supervisor?.memberHasStopped()
                try stop(for: .seconds(0))
            case .submit(let command): submit(command)
            case .propose(let request):
                let id = member?.process?.requestIDs.next() ?? 0
                let payload = InternalRaftRequest(header: RequestHeader(id: id), request: request).encoded()
                submit(.propose(payload: payload, id: id, afterCompaction: false))
            case .call(let call, _):
                // A write takes effect even if its sender has crashed.
                var outcome = RecordCall.Outcome.absent
                let arrival = latency()
                cluster.schedule(after: .milliseconds(arrival)) { [unowned self] in outcome = world.installation.respond(to: call)
                }
                after(.milliseconds(arrival + latency())) { [unowned self] in supervisor?.finished(call, outcome, at: cluster.now)
                }
            case .log: break
            }
        }
    }

    private func submit(_ command: MemberCommand) {
        guard let member, member.isRunning else { return }
        cluster.request(command, on: member) { [unowned self, life] in
            if self.life == life { _ = supervisor?.finished($0, at: cluster.now) }
        }
    }

    func receive(_ chunk: RestoreChunk) throws -> String? {
        let failures = disk.injectedFailures
        let response = RestoreChunk(query: chunk.query, body: chunk.bytes).flatMap { supervisor?.receive($0) }
        if disk.injectedFailures > failures { try stop(.mixed) }
        return response
    }
}
