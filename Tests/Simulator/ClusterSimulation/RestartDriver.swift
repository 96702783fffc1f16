import Host
import Member
import Raft

/// Requests a restart of every member again and again, while calls are slow, leadership moves and members stall or are cut off.
///
/// The invariant: the members that have begun a restart and are not running again never leave fewer than a quorum.
public final class RestartDriver {
    private let cluster: SimulatedCluster
    private var random: SeededRandom
    /// The life in which each member last began a restart.
    private var restartedIn: [MemberID: Int] = [:]

    public init(_ cluster: SimulatedCluster, seed: UInt64) {
        self.cluster = cluster
        random = SeededRandom(seed: seed)
    }

    /// Throws a ``Violation`` if the invariant is broken.
    public func run(for span: Instant.Span) throws {
        cluster.slowCallPercent = 30
        cluster.onRestart = { [unowned self] in try began($0) }
        for member in cluster.members { request(member) }
        disturb()
        try cluster.run(for: span)
    }

    private func after(_ milliseconds: ClosedRange<Int64>, _ body: @escaping () throws -> Void) {
        cluster.schedule(after: .milliseconds(Int64.random(in: milliseconds, using: &random)), body)
    }

    private func request(_ member: SimulatedMember) {
        after(100...3_000) { [unowned self] in
            cluster.call(.restart, on: member.id)
            request(member)
        }
    }

    private func began(_ member: SimulatedMember) throws {
        member.shutdownTime = .milliseconds(Int64.random(in: 0...8_000, using: &random))
        member.startupTime = .milliseconds(Int64.random(in: 100...10_000, using: &random))
        restartedIn[member.id] = member.life
        let absent = cluster.members.filter { restartedIn[$0.id] == $0.life }.map(\.id)
        guard cluster.members.count - absent.count > cluster.members.count / 2 else {
            throw Violation("restart", "members \(absent) of \(cluster.members.count) restart at the same time")
        }
    }

    private func disturb() {
        after(2_000...20_000) { [unowned self] in
            defer { disturb() }
            guard let leader = cluster.leaders.first, let other = cluster.members.randomElement(using: &random) else { return }
            switch Int.random(in: 0..<4, using: &random) {
            case 0: other.pausedUntil = cluster.now + .milliseconds(Int64.random(in: 100...5_000, using: &random))
            case 1: isolate(leader.id)
            default: cluster.call(.moveLeader(to: other.id), on: leader.id)
            }
        }
    }

    private func isolate(_ id: MemberID) {
        let links = cluster.members.filter { $0.id != id }.flatMap { [(id, $0.id), ($0.id, id)] }
        for (from, to) in links { cluster.network.block(from, to) }
        after(500...5_000) { [unowned self] in
            for (from, to) in links { cluster.network.unblock(from, to) }
        }
    }
}
