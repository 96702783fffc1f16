import Host
import Member
import Pods
import Raft
import Records
import Simulation
import StateMachine

@testable import ClusterSimulation

/// A pod and its volume, in place of `PodSupervisor`. The rule, the volume's files and the member are the real ones.
final class SimulatedPod {
    static let named = (0..<7).map { NamedMember(name: "set-\($0)", peerURLs: ["http://set-\($0):2380"]) }

    let set: PodSet
    private unowned let world: PodWorld
    private(set) var disk = FaultyDisk(sparesReads: true)
    /// The ID that was last seen on this volume.
    private(set) var id: MemberID?
    var size = 0
    /// nil while the process is down.
    private var state: PodReport.State?
    private var life = 0
    private var startsAt = Instant(nanoseconds: 0)
    private var isChanging = false
    private(set) var reason: String?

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

    var report: PodReport? {
        state.map { PodReport(peerURLs: set.own.peerURLs, size: size, state: status.map { .open(.init($0)) } ?? $0) }
    }

    // MARK: what Kubernetes and the machine do

    func stop(_ unsynced: UnsyncedWrites = .kept, for span: Instant.Span = .seconds(1)) throws {
        if let member, member.isRunning { try cluster.stop(member.id, unsynced) }
        disk.clearFaults()
        disk.crash(unsynced, choosing: &world.random)
        (state, reason, isChanging, startsAt) = (nil, nil, false, cluster.now + span)
        life += 1
    }

    func loseVolume() throws {
        try stop()
        (disk, id) = (FaultyDisk(sparesReads: true), nil)
        size = world.size
    }

    func tick(isScheduled: Bool) throws {
        if state == nil {
            if isScheduled, startsAt <= cluster.now { try crashing(start) }
        } else if !isScheduled {
            try stop()
        } else if state == .closed, let member, !member.isRunning {
            try crashing {
                if member.isGone { _ = try volume.setAside(.removed) }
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

    // MARK: the supervisor

    private func start() throws {
        let found = try volume.state(drawing: world.newID())
        state = found
        if case .empty(let unused, _) = found {
            id = unused
        } else {
            try open(founders: try volume.identity()?.founders ?? [], clusterID: 0)
        }
        if state != nil { poll() }
    }

    private func open(founders: [MemberRecord], clusterID: UInt64) throws {
        guard let id else { throw Violation("identity", "\(set.own.name) has data, but never had an ID") }
        let member = self.member ?? cluster.addMember(id)
        (member.disk, member.initialMembers, member.isGone, member.crashOnDiskFault) = (disk, founders, false, .mixed)
        member.adjustSettings = { [name = set.own.name] in
            ($0.clusterID, $0.name, $0.autoPromote, $0.allowsTwoVoters, $0.learnerLimit) = (clusterID, name, true, true, 8)
        }
        state = .closed
        try cluster.start(id)
        guard let own = report, member.isRunning else { return try stop() }
        try volume.markIdentityAsUsed()
        world.usedIDs.insert(id)
        let responses = set.ordinalsToQuery(own).compactMap { other in world.response(of: other, to: self).map { (other, $0) } }
        if case .setAside(let data) = step(own, Dictionary(uniqueKeysWithValues: responses)) { try setAside(data) }
    }

    /// The responses are taken at different times, and are old when the pod acts on them.
    private func poll() {
        guard let own = report else { return }
        let life = life
        var responses: [Int: PodReport] = [:]
        let duration = Int64.random(in: 2...(world.isSlow ? 2_000 : 20), using: &world.random)
        for other in set.ordinalsToQuery(own) {
            cluster.schedule(after: .milliseconds(Int64.random(in: 0..<duration, using: &world.random))) { [unowned self] in
                responses[other] = world.response(of: other, to: self)
            }
        }
        cluster.schedule(after: .milliseconds(duration)) { [unowned self] in
            guard self.life == life else { return }
            try crashing { try perform(step(own, responses)) }
            cluster.schedule(after: .milliseconds(500)) { [unowned self] in if self.life == life { poll() } }
        }
    }

    private func step(_ own: PodReport, _ responses: [Int: PodReport]) -> PodRule.Step {
        let transmitted = responses.compactMapValues { PodReport(decodingJSON: $0.json.bytes()) }
        return PodRule(set, own: own, responses: transmitted).next(learnerLimit: 8, predecessors: [])
    }

    private func perform(_ step: PodRule.Step) throws {
        try world.check(step, of: self)
        reason = nil
        switch step {
        case .run: break
        case .wait(let reason): self.reason = reason
        case .bootstrap(let founders):
            try volume.store(.init(id: id ?? 0, founders: founders))
            try open(founders: founders, clusterID: MemberIdentity.clusterID(members: founders.map(\.id)))
        case .join(let running):
            try volume.store(.init(id: id ?? 0))
            try open(founders: [], clusterID: running.id)
        case .drawNewID:
            try volume.store(.init(id: world.newID()))
            try stop(for: .seconds(0))
        case .setAside(let data): try setAside(data)
        case .addLearner(let learner): change(.changeMembership(.add(learner)))
        case .remove(let id, _): change(.leave(MemberIdentity.text(id)))
        }
    }

    private func setAside(_ data: PodVolume.OldData) throws {
        if let member, member.isRunning { try cluster.stop(member.id) }
        _ = try volume.setAside(data)
        try stop(for: .seconds(0))
    }

    private func change(_ command: MemberCommand) {
        guard let member, member.isRunning, !exchange(&isChanging, with: true) else { return }
        cluster.request(command, on: member) { [unowned self] _ in isChanging = false }
    }
}
