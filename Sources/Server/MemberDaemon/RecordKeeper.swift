import Bytes
import ClusterIdentity
import Configuration
import Enrolment
import Glibc
import HTTP
import LinuxHost
import Member
import NIOCore
import PeerTransport
import Rebuild
import Records
import Synchronization
import Telemetry

/// Keeps the cluster record in `pki-dir` up to date, and merges it with the other members' copies.
final class RecordKeeper: Sendable {
    private static let failures: LinePace = LinePace(every: .seconds(60))
    private static let intervalSeconds: Int = 5

    private let configuration: MemberConfiguration
    private let log: Log
    /// With this host's own backup settings, so that settings which all hosts have dropped do not circulate for ever.
    private let served: Mutex<JSON?> = Mutex(nil)

    /// Updates the files once, because the member must know its predecessors before it serves.
    init(_ configuration: MemberConfiguration, _ opened: borrowing OpenedMember, _ log: Log) {
        (self.configuration, self.log) = (configuration, log)
        if !configuration.pkiDirectory.isEmpty {
            update(opened.firstPublished.status, members: opened.storedMembers, others: [nil])
        }
    }

    func respond(to exchange: HTTPExchange) {
        guard let json = served.withLock({ $0 }) else {
            return exchange.respond(status: 404, error: "this member keeps no cluster record")
        }
        exchange.respond(status: 200, json: json)
    }

    /// The timer ends with the event loop.
    func watch(_ member: MemberThread, _ network: PeerNetwork, isConnected: @escaping @Sendable (UInt64) -> Bool) {
        guard !configuration.pkiDirectory.isEmpty else { return }
        let last: NIOLoopBoundBox<(members: [MemberRecord], age: Int)?> = .makeEmptyBox(eventLoop: network.eventLoop)
        network.eventLoop.scheduleRepeatedAsyncTask(initialDelay: .zero, delay: .seconds(1)) { [self] _ in
            let status: MemberStatus = member.published.status
            last.value?.age += 1
            if let last = last.value, last.members == status.membership.members, last.age < Self.intervalSeconds {
                return network.eventLoop.makeSucceededVoidFuture()
            }
            last.value = (status.membership.members, 0)
            let others: [EventLoopFuture<ClusterRecord?>] = status.membership.members.filter { $0.id != status.memberID }.map {
                network.request("GET", ClusterRecord.peerPath, to: $0, [.clusterID(status.clusterID)], timeout: .seconds(2))
                    .map { (try? JSON(parsing: $0.body)).flatMap(ClusterRecord.init) }.recover { _ in nil }
            }
            return EventLoopFuture.whenAllSucceed(others, on: network.eventLoop).flatMap { [self] others in
                member.background(on: network.eventLoop) { [self] in
                    // A learner never forgets its leader.
                    if status.isReady, status.role == .leader || isConnected(status.leader) { noteContact() }
                    // A member that is not ready may not have applied its log yet.
                    update(status, members: status.isReady ? status.membership.members : [], others: others)
                }
            }
        }
    }

    /// For the age of the data in the plan of a recovery. The WAL cannot show that, because every start writes to it.
    private func noteContact() {
        let descriptor: CInt = open(PKIDirectory(configuration.pkiDirectory).contactFile, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        futimens(descriptor, nil)
        close(descriptor)
    }

    /// `members` is empty if they are not known, and `others` has nil for a member that has not responded.
    private func update(_ status: MemberStatus, members: [MemberRecord], others: [ClusterRecord?]) {
        let pki: PKIDirectory = PKIDirectory(configuration.pkiDirectory)
        do {
            if pki.hasCorruptRecord, let intact = others.compactMap(\.self).first {
                try pki.store(intact)
                log.warn("replaced a corrupt cluster record with another member's", ["path": .string(pki.recordFile)])
            }
            let stored: ClusterRecord? = try pki.storedRecord()
            // The components that use the other files report their damage.
            var record: ClusterRecord = pki.record { _ in }
            if record.cluster != status.clusterID { record.setFormerMembers(of: [record]) }
            if !members.isEmpty || record.cluster != status.clusterID { record.members = members }
            if !record.members.contains(where: { $0.id == status.memberID }) {
                record.members.append(
                    MemberRecord(
                        id: status.memberID, name: configuration.name,
                        peerURLs: configuration.initialAdvertisePeerURLs.map(\.description)))
            }
            (record.cluster, record.member) = (status.clusterID, status.memberID)
            // A clone that has just moved must not be recorded at the original's address, even for a moment.
            if case let urls = configuration.movedPeerURLs, !urls.isEmpty,
                let own = record.members.firstIndex(where: { $0.id == status.memberID })
            {
                (record.members[own].peerURLs, record.members[own].clientURLs) = (
                    urls, configuration.advertiseClientURLs.map(\.description)
                )
            }
            for case let other? in others { record.merge(other) }
            if record.name.isEmpty, status.role == .leader {
                record.name = ClusterRecord.defaultName(firstMember: configuration.name)
            }
            record.origin = try configuration.rebuildFiles.merge(record.origin, in: record.cluster)?.finished
            let own: BackupDefaults = (try? BackupDefaults(beside: configuration)) ?? record.backup
            record.backup = .best(of: [own] + others.compactMap { $0?.backup } + (others.contains(nil) ? [record.backup] : []))
            // quorate leave may have moved the directory away.
            if record != stored, PrivateFile.exists(pki.path) { try pki.store(record) }
            // Revoked names spread through their own route, which earlier releases serve too.
            (record.backup, record.revoked) = (own, [])
            served.withLock { $0 = record.json }
        } catch {
            if Self.failures.next() != nil { log.warn("failed to update the cluster record", ["error": .error(error)]) }
        }
    }
}
