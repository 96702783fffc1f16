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
    private(set) var cluster: String
    private(set) var source: BackupSource
    /// nil if the cluster's data cannot be compared.
    private(set) var comparison: HistoryComparison?
    private let settings: BackupSettings

    /// Copied machines may have one name, and others one machine id.
    static var host: String {
        HostName.current + "/" + (SmallFile.read("/etc/machine-id").map { String(decoding: $0.prefix(8), as: UTF8.self) } ?? "")
    }

    init(_ record: ClusterRecord, _ settings: BackupSettings, client: ClusterClient? = nil) {
        (cluster, comparison, self.settings) = (MemberIdentity.text(record.cluster), client.map(HistoryComparison.init), settings)
        source = BackupSource(
            name: settings.clusterName ?? record.name, members: record.members, predecessors: record.predecessors,
            formerMembers: record.formerMembers, host: Self.host,
            endpoints: ControlOptions(settings.words, context: settings.context).text("endpoints"))
        guard source.listsProxies || record.members.map(\.peerURLs) == [["http://localhost:2380"]] else { return }
        source.machine = client?.endpoints.first.flatMap { $0.isLoopback || $0.host.isEmpty ? nil : $0.host } ?? Self.host
        // A proxy may advertise any address, and by default etcd's all advertise the same.
        if source.listsProxies { source.machine += " via \(client?.endpoints.first?.description ?? "")" }
    }

    /// The cluster at the endpoints. Unlike Status, etcd allows this request to users without the root role.
    init(queriedBy call: BackupCall, at endpoint: EndpointAddress? = nil, comparesData: Bool = true, timeout: Duration? = nil)
        throws(CommandFailure)
    {
        let list: MemberListResponse = try call.run.ask(MemberListRequest(), at: endpoint, timeout: timeout)
        var id: UInt64 = list.header?.clusterId ?? 0
        // etcd's gRPC proxy lists itself, without a header.
        if id == 0 { id = try call.run.ask(StatusRequest(), at: endpoint, timeout: timeout).header?.clusterId ?? 0 }
        var record: ClusterRecord = call.settings.localRecord.flatMap { $0.cluster == id ? $0 : nil } ?? ClusterRecord()
        record.cluster = id
        record.members = list.members.map {
            MemberRecord(
                id: $0.id, name: "\($0.name)", peerURLs: $0.peerURLs.map { "\($0)" }, clientURLs: $0.clientURLs.map { "\($0)" })
        }
        self.init(record, call.settings, client: try call.run.cluster())
        if !comparesData { comparison = nil }
    }

    /// The cluster of a record, with its data to compare if it responds at the configured endpoints.
    init(_ record: ClusterRecord, _ call: BackupCall) {
        let found: BackupOwner? = Self.responding(to: call)
        self.init(
            record, call.settings, client: found?.cluster == MemberIdentity.text(record.cluster) ? found?.comparison?.client : nil
        )
    }

    /// For commands that also work without a cluster.
    static func responding(to call: BackupCall, comparesData: Bool = true) -> BackupOwner? {
        call.settings.mayQueryCluster ? try? BackupOwner(queriedBy: call, comparesData: comparesData, timeout: .seconds(2)) : nil
    }

    /// The files of a host that has missed a rebuild name a cluster that has been replaced since.
    func newestSuccessor(in catalog: BackupCatalog) -> BackupOwner {
        var newest: BackupOwner = self
        for history in catalog.histories where comparison == nil {
            guard let other = history.source, other.predecessors.map(MemberIdentity.text).contains(cluster),
                other.formerPlacement(of: source) != .elsewhere, other.predecessors.count > newest.source.predecessors.count
            else { continue }
            (newest.cluster, newest.source) = (history.newest.cluster, other)
        }
        return newest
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
            guard let comparison, let timeline = history.timelines.last else { return .unknown }
            let mark: HistoryMark =
                HistoryMark(endOf: timeline, in: collection, workplace: settings.workplace(of: cluster))
                ?? .backup(history.newest)
            // Every cluster continues an empty history, so that says nothing about its owner.
            if case .backup(let full) = mark, full.revision <= 1 { return .unknown }
            return comparison.evidence(of: mark)
        }
    }

    func warnUnlessOwn(_ point: RestorationPoint, in catalog: BackupCatalog, _ run: Invocation) {
        guard !catalog.owned(by: self).points.contains(where: { $0.full == point.full }) else { return }
        run.warn(
            "backup \(point.full.id) is of cluster \(point.full.clusterLabel), and is not known to belong to the cluster at the endpoints"
        )
    }

    /// The histories of a collection that are not this cluster's past.
    func foreign(_ collection: BackupCollection, _ contents: BackupCollection.Contents) -> [BackupHistory] {
        guard collection.cluster != cluster else {
            let ownership: HistoryOwnership = ownership(collection, contents)
            return ownership.others.filter { !ownership.past.contains($0) }
        }
        // A predecessor has no data left to compare.
        let histories: [BackupHistory] = settings.isPrivate ? [] : BackupHistory.all(in: contents.timelines)
        let own: BackupHistory? = histories.last {
            $0.source.map { source.formerPlacement(of: $0) == .same || source.sharesAddresses(with: $0) } == true
        }
        guard let own else { return histories.filter { $0.source.map(source.formerPlacement) == .elsewhere } }
        return histories.filter { !$0.isRelated(to: own) && !own.descends(from: $0) }
    }
}
