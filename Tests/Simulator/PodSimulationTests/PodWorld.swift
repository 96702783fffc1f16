import EtcdAPI
import Host
import Member
import Pods
import Raft
import Records
import Simulation
import StateMachine

@testable import ClusterSimulation

/// A StatefulSet with a client that keeps writing, and the invariants of its pods.
final class PodWorld {
    let cluster: SimulatedCluster
    var random: SeededRandom
    private(set) var pods: [SimulatedPod] = []
    private(set) var size = 0
    var replicas = 0
    /// These pods reach only each other.
    var isolated: Set<Int> = []
    /// The pod whose address each name resolves to, if that is stale.
    var staleNames: [Int: Int] = [:]
    var isSlow = false
    var requiresAuthentication = false
    let installation = SimulatedInstallation()
    var usedIDs: Set<MemberID> = []
    private(set) var servingClusters: Set<UInt64> = []
    private(set) var mostLearners = 0
    /// Each size, and until when a pod may still act on it.
    private var sizes: [(size: Int, until: Instant)] = []
    private var blocked: [(MemberID, MemberID)] = []
    private var writes: [UInt64] = []
    private var lastID: MemberID = 1

    init(size: Int, seed: UInt64) throws {
        random = SeededRandom(seed: seed)
        cluster = try SimulatedCluster(ClusterOptions(founders: 1, seed: seed), started: false)
        pods = try SimulatedPod.named.indices.map { try SimulatedPod($0, self) }
        resize(size, within: 0)
    }

    func newID() -> MemberID {
        lastID += 1
        return lastID
    }

    /// As `helm upgrade`: the number of pods changes at once, and the size reaches each running pod later.
    func resize(_ new: Int, replicas: Int? = nil, within seconds: Int64 = 10) {
        if !sizes.isEmpty { sizes[sizes.count - 1].until = cluster.now + .seconds(seconds + 3) }
        sizes.append((new, Instant(nanoseconds: .max)))
        size = new
        for (ordinal, pod) in pods.enumerated() {
            guard ordinal < self.replicas else {
                pod.size = new
                continue
            }
            let delay = Int64.random(in: 0...seconds * 1_000, using: &random)
            cluster.schedule(after: .milliseconds(delay)) { [unowned self] in pod.size = size }
        }
        self.replicas = replicas ?? new
    }

    func response(of ordinal: Int, to pod: SimulatedPod) -> PodReport? {
        let reached = staleNames[ordinal] ?? ordinal
        guard isolated.contains(reached) == isolated.contains(pod.set.ordinal) else { return nil }
        // Raft dials the same name.
        if reached == ordinal { pods[reached].wasDialled(by: pod) }
        return pods[reached].report.flatMap { PodReport(decodingJSON: $0.json.bytes()) }
    }

    // MARK: time

    @discardableResult
    func run(seconds: Int, until isReached: (PodWorld) -> Bool = { _ in false }) throws -> Bool {
        for tick in 0..<seconds * 10 {
            if isReached(self) { return true }
            for (ordinal, pod) in pods.enumerated() { try pod.tick(isScheduled: ordinal < replicas) }
            partition()
            try installation.runRestoreJob(for: pods[0])
            let serving = pods.filter(\.isServing)
            if tick % 5 == 0, let id = serving.randomElement(using: &random)?.id {
                writes.append(cluster.propose(.put(PutRequest(key: key(writes.count), value: [1])), on: id).call)
            }
            try cluster.run(for: .milliseconds(100))
            for status in pods.filter(\.isServing).compactMap(\.status) {
                servingClusters.insert(status.clusterID)
                mostLearners = max(mostLearners, status.membership.members.count(where: \.isLearner))
            }
        }
        return isReached(self)
    }

    private func partition() {
        for (from, to) in blocked { cluster.network.unblock(from, to) }
        let inside = isolated.sorted().compactMap { pods[$0].id }
        let outside = pods.compactMap(\.id).filter { !inside.contains($0) }
        blocked = inside.flatMap { one in outside.flatMap { [(one, $0), ($0, one)] } }
        for (from, to) in blocked { cluster.network.block(from, to) }
    }

    /// Exactly the pods up to the size are voters, and all of them know that.
    var isSettled: Bool {
        let ids = pods.prefix(size).compactMap(\.id).sorted()
        return pods.prefix(size).allSatisfy { pod in
            let members = pod.status?.membership.members ?? []
            return pod.isReady && pod.size == size && members.map(\.id) == ids && !members.contains(where: \.isLearner)
        }
    }

    func settle() throws {
        guard try !run(seconds: 120, until: \.isSettled) else { return }
        let states = pods.map { "\($0.set.own.name): \($0.reason ?? "-") \($0.report.map { "\($0)" } ?? "down")" }
        throw Violation("stuck", "size \(size)\n" + states.joined(separator: "\n"))
    }

    // MARK: invariants

    func check(_ effect: PodEffect, of pod: SimulatedPod) throws {
        let recent = sizes.filter { $0.until >= cluster.now && $0.size > 0 }.map(\.size)
        switch effect {
        case .open(let opening) where opening.member != 0:
            if let id = pod.id, usedIDs.contains(id) { throw Violation("old-id", "\(pod.set.own.name) starts empty as \(id)") }
        case .log(.bootstrapping), .log(.restoring):
            for other in pods.prefix(size) where other.member?.events.contains(where: isLeadership) == true {
                throw Violation("bootstrap", "\(other.set.own.name) has data")
            }
        case .submit(.seat(let request, _)) where request.old != nil:
            if let holder = pods.firstIndex(where: { $0.id == request.old }) {
                throw Violation("membership", "pod \(holder) has its volume, and is replaced")
            }
        case .submit(.seat(let request, _)):
            let learner = MemberRecord(id: request.new, peerURLs: request.peerURLs)
            guard let ordinal = pod.set.ordinal(of: learner), recent.contains(where: { ordinal < $0 }) else {
                throw Violation("membership", "\(learner) is added at sizes \(recent)")
            }
        case .submit(.leave(let text)):
            if let id = MemberIdentity.parse(text), let holder = pods.firstIndex(where: { $0.id == id }),
                recent.allSatisfy({ holder < $0 }),
                pod.status?.membership.removed.contains(id) == false
            {
                throw Violation("membership", "pod \(holder) has its volume, and is removed at sizes \(recent)")
            }
        default: break
        }
    }

    private func isLeadership(_ event: MemberEvent) -> Bool { if case .leadership = event { true } else { false } }
    private func key(_ number: Int) -> [UInt8] { Array("key\(number)".utf8) }

    /// Deletes the acknowledged keys, and returns how many of them were missing.
    func lostWrites() throws -> Int {
        try cluster.run(for: .seconds(10))
        let acknowledged = writes.indices.filter { number in
            if case .applied(let reply)? = cluster.answer(writes[number]) { !reply.isRefusal } else { false }
        }
        guard !acknowledged.isEmpty, let leader = pods.first(where: { $0.isServing && $0.status?.role == .leader }),
            let id = leader.id, let before = leader.status?.keyCount
        else { throw Violation("stuck", "no write was acknowledged, or there is no leader") }
        for number in acknowledged { cluster.propose(.deleteRange(DeleteRangeRequest(key: key(number))), on: id) }
        try cluster.run(for: .seconds(2))
        return acknowledged.count - (before - (leader.status?.keyCount ?? before))
    }
}
