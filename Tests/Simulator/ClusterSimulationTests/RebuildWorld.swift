import ClusterIdentity
import EtcdAPI
import Host
import MVCC
import Member
import OfflineMember
import PageStore
import Rebuild
import Records
import Simulation

@testable import ClusterSimulation

/// A cluster that is being written to, its backups, a proxy, and a second cluster that was restored from its first backup.
final class RebuildWorld {
    let cluster: SimulatedCluster
    var random: SeededRandom
    var lossPercent = 0
    /// Of the first cluster.
    private(set) var hosts: [RebuildHost] = []
    /// The second cluster's host, and then the clones.
    private(set) var bystanders: [RebuildHost] = []
    private(set) lazy var proxy = RebuildProxy(self, endpoints: hosts)
    private(set) var backups: [(database: [UInt8], record: ClusterRecord, keys: Set<String>)] = []
    /// One entry for each decision to replace the cluster.
    var founders: [RebuildHost] = []
    var lastPlan: RebuildPlan?
    private var writes: [(call: UInt64, key: String, cluster: UInt64, isLate: Bool)] = []

    init(size: Int, seed: UInt64) throws {
        cluster = try SimulatedCluster(ClusterOptions(founders: size, seed: seed))
        random = SeededRandom(seed: seed)
        try cluster.run(within: .seconds(20)) { $0.members.allSatisfy { $0.published?.status.isReady == true } }
        hosts = cluster.members.map { RebuildHost(name: "m\($0.id)", disk: $0.disk, self) }
        for host in hosts { host.watch() }
        tick()
        try backUp()
        bystanders = [RebuildHost(name: "staging", disk: FaultyDisk(sparesReads: true), self)]
        try initialize(bystanders[0])
    }

    var all: [RebuildHost] { hosts + bystanders }
    var firstCluster: UInt64 { cluster.options.clusterID }

    /// - Parameter late: only those that began after a new cluster was decided on.
    func acknowledged(by id: UInt64?, late: Bool = false) -> Set<String> {
        Set(
            writes.filter { write in
                guard write.cluster == id, case .applied? = cluster.answer(write.call) else { return false }
                return write.isLate || !late
            }.map(\.key))
    }

    private func tick() {
        cluster.schedule(after: .milliseconds(250)) { [unowned self] in
            for status in hosts.compactMap(\.status) {
                let key = "k\(writes.count)"
                let call = cluster.propose(.put(PutRequest(key: Array(key.utf8), value: [1])), on: status.memberID).call
                writes.append((call, key, status.clusterID, !founders.isEmpty))
            }
            try proxy.tick()
            tick()
        }
    }

    // MARK: the network

    func delay() -> Instant.Span { .milliseconds(Int64.random(in: 1...200, using: &random)) }

    func query(_ member: MemberRecord, _ request: SuspendRequest? = nil) -> RebuildResponse {
        guard let host = all.first(where: { member.peerURLs.contains($0.url) }),
            Int.random(in: 0..<100, using: &random) >= lossPercent
        else {
            return .silent(reason: "no response")
        }
        return host.respond(request)
    }

    func report(of member: MemberRecord) -> RebuildReport? { if case .report(let report) = query(member) { report } else { nil } }

    func run(_ check: PeerCheck) -> PeerCheck.Verdict {
        var check = check
        return check.handle(check.targets.map(report)) ?? run(check)
    }

    // MARK: operators

    /// A host's data, with its whole log applied.
    func contents(of disk: FaultyDisk) throws -> (database: [UInt8], keys: Set<String>) {
        let (copy, target) = (disk.copy(), DataDirectory("/copy"))
        _ = try RecoveredData(from: RebuildHost.data, into: target, on: copy, as: cluster.options.record(1), revisionBump: 0)
        let file = try PageFile.open(disk: copy, path: target.pageFilePath)
        defer { file.close() }
        var keys: Set<String> = []
        try withExtendedLifetime(file.beginRead()) { pages in
            try pages.bucket(BucketName.key.name)?.forEachEntry { _, value in
                keys.insert(String(decoding: try KeyValue(decoding: Array(value)).key, as: UTF8.self))
            }
        }
        return (try copy.contents(of: target.pageFilePath, limit: 64 << 20) ?? [], keys.subtracting([""]))
    }

    private func record(on host: RebuildHost) -> ClusterRecord? {
        guard let log = try? SoundLog(RebuildHost.data, on: host.disk.copy()) else { return nil }
        var record = ClusterRecord()
        (record.cluster, record.member, record.members, record.origin) = (
            log.clusterID, log.memberID, log.members, try? host.files.record()
        )
        return record
    }

    func backUp() throws {
        try cluster.run(for: .seconds(1))
        let (database, keys) = try contents(of: hosts[0].disk)
        backups.append((database, record(on: hosts[0]) ?? ClusterRecord(), keys))
    }

    /// Boots a copy of the host's disk at another address.
    func clone(_ host: RebuildHost) -> RebuildHost {
        let clone = RebuildHost(name: host.name, address: "clone\(bystanders.count)", disk: host.disk.copy(), self)
        bystanders.append(clone)
        clone.start()
        return clone
    }

    /// `quorate leave --force`, and `quorate init --from`.
    func initialize(_ host: RebuildHost) throws {
        try host.powerOff()
        let (former, backup) = (record(on: host), backups[backups.count - 1])
        let succession = Succession(.none, former: former, source: backup.record, peerURL: host.url) {
            $0.filter { report(of: $0) != nil }
        }
        let founder = MemberRecord(id: random.next(), name: host.name, peerURLs: [host.url])
        host.disk = FaultyDisk(sparesReads: true)
        try host.restore(backup.database, into: RebuildHost.data, as: founder)
        try host.files.merge(
            succession.record(former: former, source: backup.record, id: "init").origin,
            in: MemberIdentity.clusterID(members: [founder.id]))
        host.powerOn()
    }

    /// Runs a command to its end. Returns whether it has reported a running cluster.
    @discardableResult
    func complete(_ kind: RebuildPlan.Kind, at host: RebuildHost, cancels: Bool = false) throws -> Bool {
        host.run(kind, cancels: cancels)
        guard try cluster.run(within: .seconds(120), until: { _ in !host.isRunningCommand }) else {
            throw Violation("command", "it does not end")
        }
        return if case .running? = host.outcome { true } else { false }
    }
}
