import EtcdAPI
import Host
import MVCC
import Member
import Raft
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// A cluster that grows from one member as with `join`, and whose hosts can be imaged and reverted. The members run under units.
final class RevertedCluster {
    let cluster: SimulatedCluster
    private var images: [MemberID: FaultyDisk] = [:]
    private(set) var acknowledged = 0

    /// Nothing has started yet.
    init(seed: UInt64, autoReplace: Bool = true, adjust: @escaping (inout MemberSettings) -> Void = { _ in }) throws {
        let options = ClusterOptions(founders: 1, seed: seed) {
            $0.corruption.verifiesAtStart = true
            $0.corruption.repairsAutomatically = true
            $0.corruption.scanInterval = .seconds(2)
            $0.replacesDamagedMembers = autoReplace
            $0.learnerLimit = 2
            adjust(&$0)
        }
        cluster = try SimulatedCluster(options, started: false)
    }

    var first: SimulatedMember { cluster.member(1) }

    func status(_ id: MemberID) -> MemberStatus? { cluster.member(id).published?.status }
    func forks(of id: MemberID) -> [Fork.Kind] { status(id)?.forks.map(\.kind) ?? [] }

    func wait(_ what: Comment, seconds: Int64 = 30, sourceLocation: SourceLocation = #_sourceLocation, until: () -> Bool) throws {
        let isReached = try cluster.run(within: .seconds(seconds)) { _ in until() }
        try #require(isReached, "\(what); \(cluster.members.map(\.failure))", sourceLocation: sourceLocation)
    }

    func start(_ id: MemberID) throws {
        cluster.member(id).hasUnit = true
        try cluster.recover(cluster.member(id), from: nil)
    }

    func startAndWait(_ id: MemberID) throws {
        try start(id)
        try wait("m\(id) is ready") { status(id)?.isReady == true }
    }

    func change(_ request: MembershipRequest, at id: MemberID, until isDone: ([MemberRecord]) -> Bool) throws {
        // A change is refused while a learner catches up, or a member has not been healthy for long.
        for _ in 0..<30 where !isDone(status(id)?.membership.members ?? []) {
            cluster.call(.changeMembership(request), on: status(id)?.leader ?? id)
            try cluster.run(for: .milliseconds(300))
        }
        try #require(isDone(status(id)?.membership.members ?? []), "\(request)")
    }

    @discardableResult
    func addLearner(at id: MemberID = 1) throws -> MemberID {
        let new = MemberID(cluster.members.count + 1)
        let record = MemberRecord(id: new, peerURLs: ["http://m\(new):2380"], isLearner: true)
        try change(.add(record), at: id) { $0.contains { $0.id == new } }
        cluster.addMember(new).adjustSettings = { $0.joinsAsLearner = true }
        try startAndWait(new)
        return new
    }

    func promote(_ learner: MemberID, at id: MemberID = 1) throws {
        try change(.promote(learner), at: id) { $0.contains { $0.id == learner && !$0.isLearner } }
    }

    func addVoters(_ count: Int, at id: MemberID = 1) throws { for _ in 0..<count { try promote(addLearner(at: id), at: id) } }

    func remove(_ member: MemberID, at id: MemberID) throws {
        try change(.remove(member), at: id) { !$0.isEmpty && !$0.contains { $0.id == member } }
    }

    func image(_ id: MemberID) { images[id] = cluster.member(id).disk.copy() }

    /// Leaves the host off.
    func revert(_ id: MemberID) throws {
        let member = cluster.member(id)
        if member.isRunning { try cluster.stop(id) }
        member.disk = try #require(images[id]).copy()
        member.isExpectedToFail = true
    }

    func partition(_ side: [MemberID], isCut: Bool) {
        for (own, other) in side.flatMap({ own in cluster.members.map { (own, $0.id) } }) where !side.contains(other) {
            for (from, to) in [(own, other), (other, own)] {
                if isCut { cluster.network.block(from, to) } else { cluster.network.unblock(from, to) }
            }
        }
    }

    /// Keys of the true history are counted.
    func write(_ count: Int, at id: MemberID, bytes: Int = 1, isDoomed: Bool = false) throws {
        for number in 0..<count {
            let key = isDoomed ? "doomed \(number)" : "kept \(acknowledged)"
            let call = cluster.propose(.put(PutRequest(key: Array(key.utf8), value: Array(repeating: 1, count: bytes))), on: id)
                .call
            try wait("a write is answered") { cluster.answer(call) != nil }
            guard case .applied(.response)? = cluster.answer(call) else { throw Violation("write", "\(key) has failed") }
            if !isDoomed { acknowledged += 1 }
        }
    }

    func awaitLeader(among ids: [MemberID]) throws {
        try wait("a leader") { ids.allSatisfy { status($0).map { ids.contains($0.leader) && $0.hold == nil } ?? false } }
    }

    /// The running members are the voters, have exactly the keys of the true history, and report no trouble.
    func expectHealth(voters: Int, sourceLocation: SourceLocation = #_sourceLocation) throws {
        try wait("all are healthy", seconds: 60, sourceLocation: sourceLocation) {
            let running = cluster.members.compactMap(\.published?.status)
            return running.count == voters
                && running.allSatisfy {
                    $0.isReady && $0.hold == nil && $0.forks.isEmpty && $0.alarms.isEmpty && $0.keyCount == acknowledged
                        && $0.membership.members.map { $0.isLearner ? 0 : $0.id } == running.map(\.memberID)
                }
        }
    }
}
