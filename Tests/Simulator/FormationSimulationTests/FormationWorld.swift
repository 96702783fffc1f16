import EtcdAPI
import Host
import Member
import Records
import Simulation

@testable import ClusterSimulation

/// Hosts that run `init --peers`, `join` and `repair` against real members, with a client that keeps writing. Each step of a command is one
/// request or one write, so it acts on responses of any age.
final class FormationWorld {
    static let learnerLimit = 2

    let simulation: SimulatedCluster
    let hosts: [Machine]
    var random: SeededRandom
    var violations: Set<String> = []
    var bootstraps = 0
    var lastRequest = 0
    /// The operator has asked for the removal of these.
    var condemned: Set<UInt64> = []
    private(set) var removed: Set<UInt64> = []
    private var lastID: UInt64 = 1
    private var blocked: [(UInt64, UInt64)] = []
    private var ticks = 0

    init(size: Int, seed: UInt64) throws {
        (hosts, random) = ((0..<size).map { Machine(name: "host\($0)") }, SeededRandom(seed: seed))
        simulation = try SimulatedCluster(ClusterOptions(founders: 1, seed: seed), started: false)
    }

    var cluster: SharedRecord? { hosts.compactMap(\.cluster).first }
    var voters: [Machine] { hosts.filter(\.isVoter) }

    func newID() -> UInt64 {
        lastID += 1
        return lastID
    }

    // MARK: The operator

    /// Runs the command that the host needs, or the one that was interrupted.
    func run(_ host: Machine, peers: [Machine]? = nil) {
        guard host.phase == nil else { return }
        if let record = host.replacement, record.newID == nil { return host.phase = .repairing(record, check(record)) }
        guard host.member == nil else { return host.phase = .checking }
        if let token = host.token { return host.phase = .joining(token) }
        host.promise = .init(after: host.promise, peers: (peers ?? hosts).map(\.url), drawing: random.next())
        (host.phase, host.hasCheckedBackups) = (.surveying([]), false)
    }

    /// `invite` on another host, and `join` on this one, with `--replace` if the cluster lists it.
    func join(_ host: Machine) {
        guard host.phase == nil, host.member == nil, let issuer = hosts.filter(\.isServing).randomElement(using: &random),
            let cluster = issuer.cluster
        else { return }
        let isListed = issuer.status?.membership.members.contains { $0.name == host.name } == true
        (host.token, host.wasRemoved) = (Token(issuer, cluster, for: host, replaces: isListed ? host.name : ""), false)
        run(host)
    }

    /// `repair --data-dir --member`.
    func repair(_ host: Machine) throws {
        guard host.phase == nil, host.isServing, let status = host.status,
            let own = status.membership.members.first(where: { $0.id == host.member })
        else { return }
        try kill(host)
        var record = ReplacementRecord(cluster: status.clusterID, old: own, others: [])
        if host.replacement?.promotes == true { record.promotes = true }
        condemned.insert(own.id)
        host.phase = .repairing(record, check(record))
    }

    private func check(_ record: ReplacementRecord) -> SeatRequest { record.seatRequest(.command, random: newID()).checking() }

    /// The command and the member end.
    func kill(_ host: Machine) throws {
        host.phase = nil
        if let process = host.process, process.isRunning { try simulation.stop(process.id, .lost) }
    }

    func loseData(_ host: Machine) throws {
        try kill(host)
        (host.member, host.process, host.replacement) = (nil, nil, nil)
    }

    func reimage(_ host: Machine) throws {
        try loseData(host)
        (host.cluster, host.promise, host.token) = (nil, nil, nil)
    }

    /// `quorate leave`, which also clears the host.
    func remove(_ host: Machine) throws {
        guard let id = host.member, voters.count > 2, host.isVoter else { return }
        condemned.insert(id)
        let call = simulation.call(.leave(host.name), on: id)
        try simulation.run(within: .seconds(30)) { $0.answer(call) != nil }
        guard case .leaveEnded(.removed)? = simulation.answer(call) else { return }
        try reimage(host)
        host.wasRemoved = true
    }

    /// Without faults, until all hosts vote or the time is up.
    func settle() throws {
        for host in hosts { host.side = 0 }
        updatePartition()
        for _ in 0..<1_200
        where voters.count < hosts.count || hosts.contains(where: { $0.status?.membership.members.count != hosts.count }) {
            for host in hosts {
                // A token can be used once, and only with its issuer.
                if host.phase == nil, host.token.map({ !$0.issuer.isServing || $0.issuer.cluster !== $0.cluster }) == true {
                    host.token = nil
                }
                run(host)
                try advance(host)
            }
        }
    }

    // MARK: Time

    private func updatePartition() {
        for (from, to) in blocked { simulation.network.unblock(from, to) }
        blocked = hosts.flatMap { one in
            hosts.filter { $0.side != one.side }.compactMap { other in
                one.member.flatMap { from in other.member.map { (from, $0) } }
            }
        }
        for (from, to) in blocked { simulation.network.block(from, to) }
    }

    func tick() throws {
        updatePartition()
        ticks += 1
        if ticks.isMultiple(of: 10), let host = voters.randomElement(using: &random), let id = host.member {
            host.cluster?.writes.append(simulation.propose(.put(PutRequest(key: Array("\(ticks)".utf8))), on: id).call)
        }
        try simulation.run(for: .milliseconds(50))
        for host in hosts { observe(host) }
        if Set(hosts.compactMap { $0.cluster?.record.cluster }).count > 1 { violations.insert("two clusters") }
    }

    private func observe(_ host: Machine) {
        guard let status = host.status, let cluster = host.cluster else { return }
        for id in status.membership.removed where removed.insert(id).inserted && !condemned.contains(id) {
            if hosts.contains(where: { $0.member == id }) { violations.insert("a member with data was removed") }
        }
        guard status.role == .leader else { return }
        cluster.record.members = status.membership.members
        let record = cluster.record
        cluster.record.policy?.update(from: record)
    }

    /// Whether every voter has at least the acknowledged keys.
    func hasAllWrites() throws -> Bool {
        try simulation.run(for: .seconds(10))
        let acknowledged = (cluster?.writes ?? []).count {
            if case .applied(.response)? = simulation.answer($0) { true } else { false }
        }
        let counts = Set(voters.compactMap { $0.status?.keyCount })
        return counts.count == 1 && counts.allSatisfy { $0 >= acknowledged }
    }
}
