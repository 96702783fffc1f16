import Bytes
import ClusterIdentity
import CommandLine
import Rebuild
import Records

/// The newest that a destination knows about a backup's cluster and its successors, whatever the recovery point.
public struct RecordedCluster {
    /// Its ``ClusterRecord/lineage`` has all of those clusters.
    public private(set) var record: ClusterRecord = ClusterRecord()
    /// Each may hold revoked names.
    public private(set) var unreadable: [String] = []
    private var stored: [StoredRecord] = []
    private let keys: BackupKeys

    init(of point: RestorationPoint, in catalog: BackupCatalog) throws(CommandFailure) {
        keys = point.collection.keys
        let source: BackupSource = point.timeline.source ?? BackupSource()
        let id: UInt64 = MemberIdentity.parse(point.collection.cluster) ?? 0
        let own: BackupHistory? = catalog.histories.first { $0.contains(point.full) }
        let related: [BackupHistory] = catalog.histories.filter { own?.isRelated(to: $0) == true }
        // The cluster may have moved, and revoked names since. If that was a clone, too many names stay revoked, which is the safe side.
        let moved: [BackupSource] = catalog.histories.filter { own.map($0.descends) == true }.compactMap(\.source)
        var atFormerPlaces = ClusterRecord()
        for (collection, _) in catalog.entries {
            var files: [UnreadableFile] = []
            let sources: [BackupSource] = related.filter { $0.newest.cluster == collection.cluster }.flatMap(\.timelines)
                .compactMap(\.source)
            for candidate in try collection.records(noting: &files) where candidate.record.lineage.contains(id) {
                let replaced: BackupSource = BackupSource(members: candidate.record.formerMembers)
                // It has succeeded a clone.
                if candidate.record.cluster != id, own?.source.map(replaced.placement) == .elsewhere,
                    !moved.contains(where: { replaced.placement(of: $0) == .same })
                {
                    continue
                }
                let place: BackupSource = BackupSource(members: candidate.record.members)
                if sources.isEmpty || sources.contains(where: { $0.placement(of: place) != .elsewhere }) {
                    stored.append(candidate)
                }
                if moved.contains(where: { $0.placement(of: place) == .same }) { atFormerPlaces.merge(candidate.record) }
            }
            if related.contains(where: { $0.newest.cluster == collection.cluster }) { unreadable += files.map(\.description) }
        }
        stored.sort { ($0.record.predecessors.count, $0.time) < ($1.record.predecessors.count, $1.time) }
        (record.cluster, record.name) = (id, source.name)
        record = stored.last?.record ?? record
        record.members += own?.source?.members ?? []
        let lineage: [UInt64] = source.predecessors + stored.flatMap(\.record.lineage)
        record.origin = RebuildRecord(id: "backups", command: "restore", predecessors: lineage.filter { $0 != record.cluster })
        for other in stored { record.merge(other.record) }
        record.revoked.formUnion(atFormerPlaces.revoked)
        record.hostKeys.merge(atFormerPlaces.hostKeys)
        // Backups of etcd and of earlier releases come without settings.
        var settings: [String: String] = record.backup.values
        settings["to"] = settings["to"] ?? point.collection.storage.place
        if point.full.isEncrypted, record.backup.recipients == nil {
            settings["encrypt-to"] = keys.identities.map(\.recipient.description).joined(separator: ",")
        }
        record.backup = BackupDefaults(settings)
    }

    /// False unless backups were taken on the host of a member with a `pki-dir`.
    public var isStored: Bool { !stored.isEmpty }

    private func sealedFiles(_ retired: Set<String>) -> [UInt8]? {
        stored.last { !$0.sealedFiles.isEmpty && !retired.contains($0.record.authority) }?.sealedFiles
    }

    public func hasAuthorities(except retired: Set<String>) -> Bool { sealedFiles(retired) != nil }

    /// The files of the newest CAs; nil if only retired ones are stored, or none.
    public func authorityFiles(except retired: Set<String>) throws(CommandFailure) -> [String: String]? {
        guard let sealed = sealedFiles(retired) else { return nil }
        do { return try JSON(parsing: keys.decrypt(sealed)).strings } catch {
            throw CommandFailure("cannot decrypt the stored CA keys, which need the identity of the newest backups: \(error)")
        }
    }
}
