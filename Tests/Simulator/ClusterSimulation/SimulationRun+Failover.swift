import EtcdAPI
import Host
import Raft

/// At the end of some runs, in a healthy cluster: refused connections replace a leader that has crashed, and no other.
extension SimulationRun {
    private static let longestFailover: Instant.Span = .milliseconds(150)

    func checkFailover() throws {
        guard cluster.options.settings(1).preVote else { return }
        // Until every stream is up.
        try cluster.run(for: .seconds(2))
        guard let leader = cluster.leaders.first, let term = leader.published?.status.term else { return }
        let followers = belonging.filter { $0 !== leader && $0.published?.status.isLearner == false }
        guard followers.count >= 2 else { return }
        let follower = followers[Int(settings.seed / 2 % UInt64(followers.count))]
        leases.times.wasDisturbed()
        try checkFirewall(between: follower, and: leader, term: term)
        try checkCrash(of: leader, writingAt: follower)
    }

    private func checkFirewall(between follower: SimulatedMember, and leader: SimulatedMember, term: Term) throws {
        cluster.say { "failover: a firewall between m\(follower.id) and m\(leader.id)" }
        let directions = [(follower.id, leader.id), (leader.id, follower.id)]
        for (from, to) in directions { cluster.rejectConnections(from: from, to: to) }
        // After two seconds, the leader would hand over to a member that reaches both.
        try cluster.run(for: .milliseconds(1_750))
        for (from, to) in directions { cluster.network.acceptConnections(from: from, to: to) }
        try cluster.run(for: .seconds(2))
        try throwEarly()
        guard leader.published?.status.role == .leader, leader.published?.status.term == term else {
            throw Violation("disruption", "m\(follower.id) deposed m\(leader.id), which the majority heard: \(summary)")
        }
    }

    private func checkCrash(of leader: SimulatedMember, writingAt follower: SimulatedMember) throws {
        cluster.say { "failover: m\(leader.id) crashes" }
        try cluster.stop(leader.id, .kept)
        let end = cluster.now + Self.longestFailover
        // By then the follower has seen its streams close, so the write is not in doubt.
        try cluster.run(for: .milliseconds(1))
        let before = clients.counts.acknowledged
        try clients.run(.propose(.put(PutRequest(key: Array("failover".utf8), value: []))), at: follower.id)
        let isWritten = try cluster.run(within: end - cluster.now) { [clients] _ in clients.counts.acknowledged > before }
        try throwEarly()
        guard isWritten else { throw Violation("failover", "no write succeeds soon after m\(leader.id) crashed: \(summary)") }
    }
}
