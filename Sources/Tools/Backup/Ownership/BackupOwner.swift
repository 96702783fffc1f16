import Addresses
import Bytes
import ClusterAccess
import ClusterIdentity
import CommandLine
import DataFiles
import EtcdAPI
import EtcdClient
import LinuxHost
import Records

/// The cluster on whose behalf backups are taken, pruned or restored.
struct BackupOwner {
    /// In hexadecimal.
    let cluster: String
    private(set) var source: BackupSource
    /// nil if the cluster's data cannot be compared.
    private let client: ClusterClient?
    private let settings: BackupSettings

    /// Copied machines may have one name, and others one machine id.
    static var host: String {
        HostName.current + "/" + (SmallFile.read("/etc/machine-id").map { String(decoding: $0.prefix(8), as: UTF8.self) } ?? "")
    }

    init(_ record: ClusterRecord, _ settings: BackupSettings, client: ClusterClient? = nil) {
        (cluster, self.client, self.settings) = (MemberIdentity.text(record.cluster), client, settings)
        source = BackupSource(
            name: settings.clusterName ?? record.name, members: record.members, predecessors: record.predecessors, host: Self.host
        )
        guard record.members.map(\.peerURLs) == [["http://localhost:2380"]] else { return }
        source.machine = client?.endpoints.first.flatMap { $0.isLoopback || $0.host.isEmpty ? nil : $0.host } ?? Self.host
    }

    /// The cluster at the endpoints. Unlike Status, etcd allows this request to users without the root role.
    init(queriedBy call: BackupCall, at endpoint: EndpointAddress? = nil, hasLeader: Bool = true, timeout: Duration? = nil)
        throws(CommandFailure)
    {
        let list: MemberListResponse = try call.run.ask(MemberListRequest(), at: endpoint, timeout: timeout)
        let id: UInt64 = list.header?.clusterId ?? 0
        var record: ClusterRecord = call.settings.localRecord.flatMap { $0.cluster == id ? $0 : nil } ?? ClusterRecord()
        record.cluster = id
        record.members = list.members.map {
            MemberRecord(
                id: $0.id, name: "\($0.name)", peerURLs: $0.peerURLs.map { "\($0)" }, clientURLs: $0.clientURLs.map { "\($0)" })
        }
        self.init(record, call.settings, client: hasLeader ? try call.run.cluster() : nil)
    }

    /// The cluster of a record, with its data to compare if it responds at the configured endpoints.
    init(_ record: ClusterRecord, _ call: BackupCall) {
        let found: BackupOwner? = Self.responding(to: call)
        self.init(record, call.settings, client: found?.cluster == MemberIdentity.text(record.cluster) ? found?.client : nil)
    }

    /// For commands that also work without a cluster.
    static func responding(to call: BackupCall) -> BackupOwner? {
        call.settings.mayQueryCluster ? try? BackupOwner(queriedBy: call, timeout: .seconds(2)) : nil
    }

    func isOwnOrPredecessor(_ id: String) -> Bool { id == cluster || source.predecessors.map(MemberIdentity.text).contains(id) }

    /// - Parameter current: a timeline that the cluster is known to continue.
    func ownership(_ collection: BackupCollection, _ contents: BackupCollection.Contents, current: Int64? = nil)
        -> HistoryOwnership
    {
        let histories: [BackupHistory] = BackupHistory.all(in: contents.timelines)
        return HistoryOwnership(of: source, among: histories, isPrivate: settings.isPrivate, newID: BackupTimeline.newID()) {
            history in
            if history.timelines.contains(where: { $0.id == current }) { return .same }
            guard let client, let timeline = history.timelines.last else { return .unknown }
            let mark: HistoryMark =
                HistoryMark(endOf: timeline, in: collection, workplace: settings.workplace(of: cluster))
                ?? .backup(history.newest)
            return (try? mark.compare(with: client)) ?? .unknown
        }
    }

    /// The histories of a collection that are not this cluster's past.
    func foreign(_ collection: BackupCollection, _ contents: BackupCollection.Contents) -> [BackupHistory] {
        guard collection.cluster != cluster else {
            let ownership: HistoryOwnership = ownership(collection, contents)
            return ownership.others.filter { !ownership.past.contains($0) }
        }
        // A predecessor has no data left to compare, but its members have usually kept their addresses.
        let histories: [BackupHistory] = BackupHistory.all(in: contents.timelines)
        guard let own = histories.last(where: { $0.source.map(source.sharesAddresses) == true }) else { return [] }
        return histories.filter { !$0.isRelated(to: own) && !own.descends(from: $0) }
    }
}
