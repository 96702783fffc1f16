import ClusterSimulation
import Host
import Member
import Raft
import Records
import Testing

/// A member's part in `quorate move`. Each test's seed is its argument.
@Suite struct MoveTests {
    private func started(seed: UInt64) throws -> SimulatedCluster {
        let cluster: SimulatedCluster = try SimulatedCluster(ClusterOptions(seed: seed))
        #expect(try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } })
        return cluster
    }

    private func move(_ id: MemberID, to url: String, _ cluster: SimulatedCluster) throws {
        try cluster.stop(id)
        cluster.member(id).adjustSettings = { $0.movedPeerURLs = [url] }
        try cluster.start(id)
    }

    private func hasMoved(_ id: MemberID, to url: String, _ cluster: SimulatedCluster) -> Bool {
        cluster.member(id).events.contains { if case .moveFinished = $0 { true } else { false } }
            && cluster.leaders.first?.published?.status.membership.members.first { $0.id == id }?.peerURLs == [url]
    }

    /// With an even seed another voter is down, so the moved member's vote is needed too.
    @Test(arguments: UInt64(1)...6)
    func aMemberThatNobodyCanDialUpdatesItsURLs(seed: UInt64) throws {
        let cluster: SimulatedCluster = try started(seed: seed)
        if seed.isMultiple(of: 2) { try cluster.stop(2) }
        for other: MemberID in [1, 2] { cluster.rejectConnections(from: other, to: 3) }
        try move(3, to: "http://new:2380", cluster)
        #expect(try cluster.run(within: .seconds(30)) { hasMoved(3, to: "http://new:2380", $0) })
    }

    @Test(arguments: UInt64(1)...2)
    func aMemberProposesNothingWhileAnotherHasItsURL(seed: UInt64) throws {
        let cluster: SimulatedCluster = try started(seed: seed)
        try move(3, to: "http://m2:2380", cluster)
        try cluster.run(for: .seconds(15))
        let index: UInt64? = cluster.member(1).published?.status.appliedIndex
        try cluster.run(for: .seconds(10))
        #expect(cluster.member(1).published?.status.appliedIndex == index)
        try move(2, to: "http://new:2380", cluster)
        #expect(try cluster.run(within: .seconds(30)) { hasMoved(3, to: "http://m2:2380", $0) })
    }
}
