import ClusterSimulation
import EtcdAPI
import Host
import Member
import Raft
import Testing

/// A cluster that is ready, and led by member 1.
struct LedCluster {
    let cluster: SimulatedCluster
    private let firstTerm: Term

    init(_ size: Int = 3, seed: UInt64, bug: SeededBug? = nil, prepare: (SimulatedCluster) -> Void = { _ in }) throws {
        var options = ClusterOptions(founders: size, seed: seed)
        options.bug = bug
        let cluster = try SimulatedCluster(options, started: false)
        prepare(cluster)
        for member in cluster.members { try cluster.start(member.id) }
        try #require(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        cluster.call(.moveLeader(to: 1), on: try #require(cluster.leaders.first).id)
        try cluster.run(for: .seconds(2))
        try #require(cluster.leaders.map(\.id) == [1])
        self.cluster = cluster
        firstTerm = cluster.member(1).published?.status.term ?? 0
    }

    /// How far the term has risen.
    var elections: Term { (cluster.members.compactMap { $0.published?.status.term }.max() ?? 0) - firstTerm }

    @discardableResult
    func put(at id: MemberID) -> UInt64 { cluster.propose(.put(PutRequest(key: [1], value: [2])), on: id).call }

    func isApplied(_ call: UInt64) -> Bool { if case .applied(.response)? = cluster.answer(call) { true } else { false } }

    /// nil if there is none within `limit`.
    @discardableResult
    func answer(_ call: UInt64, within limit: Instant.Span = .seconds(10)) throws -> MemberAnswer? {
        try cluster.run(within: limit) { $0.answer(call) != nil }
        return cluster.answer(call)
    }

    /// Whether a put succeeds within `limit`.
    func writes(at id: MemberID, within limit: Instant.Span = .seconds(10)) throws -> Bool {
        let call = put(at: id)
        try answer(call, within: limit)
        return isApplied(call)
    }
}
