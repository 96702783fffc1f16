import EtcdAPI
import Host
import MVCC
import Member
import Records
import Simulation
import Testing

@testable import ClusterSimulation

/// A cluster with the settings of `init` and some history, whose members run under units. Nobody gives it a command.
final class DamagedCluster {
    static let directory = DataDirectory("/data")
    static let blockSize = 1024

    let cluster: SimulatedCluster
    let victim: SimulatedMember
    private var writes = 0

    /// The victim has snapshots and several segments. It leads if the seed is even.
    init(seed: UInt64, size: Int = 3, segmentSize: Int = 12 << 10, adjust: @escaping (inout MemberSettings) -> Void = { _ in })
        throws
    {
        var options = ClusterOptions(founders: size, seed: seed) {
            ($0.corruption.verifiesAtStart, $0.corruption.repairsAutomatically, $0.replacesDamagedMembers) = (true, true, true)
            $0.snapshotCount = 25
            adjust(&$0)
        }
        options.segmentSize = segmentSize
        cluster = try SimulatedCluster(options)
        try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } }
        let leader = cluster.leaders.first
        victim = cluster.members.first { ($0 === leader) == seed.isMultiple(of: 2) } ?? cluster.members[0]
        for member in cluster.members {
            member.disk.setCachePageSize(Self.blockSize)
            member.hasUnit = true
            member.recorded = .init(LogMetadata(member: member.id, cluster: options.clusterID), members: member.initialMembers)
        }
        for _ in 0..<60 { try write() }
    }

    var running: [SimulatedMember] { cluster.members.filter(\.isRunning) }
    var others: [SimulatedMember] { cluster.members.filter { $0 !== victim } }

    static func value(_ number: Int) -> [UInt8] { Array("value \(number);".utf8) + repeatElement(7, count: 250) }

    func write() throws {
        let request = PutRequest(key: Array("key \(writes)".utf8), value: Self.value(writes))
        let call = cluster.propose(.put(request), on: try #require(cluster.leaders.first).id).call
        try cluster.run(within: .seconds(10)) { $0.answer(call) != nil }
        guard case .applied? = cluster.answer(call) else { throw Violation("write", "\(writes) has failed") }
        writes += 1
    }

    func files(of member: SimulatedMember) throws -> [String] {
        try [Self.directory.walPath, Self.directory.snapshotPath].flatMap { folder in
            try member.disk.list(folder).map { folder + "/" + $0 }
        }
    }

    /// Every block that holds data, and the first unused one after each of those.
    func blocks() throws -> [(path: String, offset: Int)] {
        try files(of: victim).flatMap { path in
            let bytes = victim.disk.contents(path) ?? []
            return stride(from: 0, to: bytes.count, by: Self.blockSize).filter { start in
                bytes[max(0, start - Self.blockSize)...].prefix(2 * Self.blockSize).contains { $0 != 0 }
            }.map { (path, $0) }
        }
    }

    func damage(_ path: String, _ damage: BlockDamage, at offset: Int, bit: Int = 0, of member: SimulatedMember? = nil) {
        let member = member ?? victim
        member.disk.damage(path, damage, at: offset, bit: bit)
        (member.isExpectedToFail, member.wasDamaged, member.hasDamagedPageFile) = (true, true, path.hasSuffix("/db"))
    }

    /// In the WAL.
    func damage(write number: Int, _ kind: BlockDamage, of member: SimulatedMember? = nil) throws {
        let member = member ?? victim
        for path in try files(of: member) where path.hasSuffix(".wal") {
            guard let found = member.disk.contents(path)?.firstRange(of: Self.value(number)) else { continue }
            return damage(path, kind, at: found.lowerBound, of: member)
        }
        throw Violation("test", "write \(number) is not in the WAL")
    }

    func start(_ member: SimulatedMember? = nil) throws { try cluster.recover(member ?? victim, from: nil) }

    /// All members vote, take a write, and have every write so far.
    func expectHealth(_ note: Comment = "", sourceLocation: SourceLocation = #_sourceLocation) throws {
        func isHealthy() -> Bool {
            let ids = running.map(\.id)
            return ids.count == cluster.options.founders && cluster.leaders.count == 1
                && running.compactMap(\.published?.status).allSatisfy {
                    $0.isReady && $0.hold == nil && $0.alarms.isEmpty
                        && $0.membership.members.map { $0.isLearner ? 0 : $0.id } == ids
                }
        }
        let hasRecovered = try cluster.run(within: .seconds(90)) { _ in isHealthy() }
        try #require(hasRecovered, "\(note) \(cluster.members.map(\.failure))", sourceLocation: sourceLocation)
        try write()
        try cluster.run(for: .milliseconds(300))
        let hashes = try running.map { try $0.published?.view.hashKeyValues(at: 0).hash }
        let counts = running.map { Int($0.published?.status.keyCount ?? 0) }
        #expect(isHealthy() && Set(hashes).count == 1 && Set(counts) == [writes], note, sourceLocation: sourceLocation)
    }
}
