import Bytes
import ClusterAccess
import ClusterIdentity
import CommandLine
import LinuxHost
import Telemetry

/// `quorate backup prune`. This host's retention applies to its own cluster and the predecessors, unless another is named.
enum BackupPruning {
    static func run(_ call: BackupCall) throws(CommandFailure) {
        let collections: [BackupCollection] = try call.collections()
        let owner: BackupOwner? =
            BackupOwner.responding(to: call) ?? call.settings.localRecord.map { BackupOwner($0, call.settings) }
        let isNamed: Bool = !call.run.options.text("cluster-id").isEmpty
        CommandReport.set("backups", .array([]))
        var changeFiles: Int = 0
        defer { CommandReport.set("change_files", .count(changeFiles)) }
        for collection in collections {
            guard isNamed || owner?.isOwnOrPredecessor(collection.cluster) != false else {
                call.run.warn(
                    "the backups of cluster \(collection.cluster) are not this cluster's, and are kept: to prune them, pass --cluster-id"
                )
                continue
            }
            let expired: [BackupTimeline] = try collection.expired(
                among: prunable(collection, owner, call), by: call.settings.retention, now: SystemClock.wallSeconds(),
                call.warn)
            for full in expired.flatMap(\.fulls) {
                call.run.output.line("\(full.id)  \(TimeText.text(full.time))")
                CommandReport.append("backups", full.report())
            }
            let changes: Int = expired.reduce(0) { $0 + $1.changes.count }
            if changes > 0 { call.run.output.line("\(changes) change files") }
            changeFiles += changes
            if changes > 0 || expired.contains(where: { !$0.fulls.isEmpty }) { CommandReport.markChanged() }
            if !call.run.isOn("dry-run") { try collection.remove(expired) }
        }
    }

    private static func prunable(_ collection: BackupCollection, _ owner: BackupOwner?, _ call: BackupCall) throws(CommandFailure)
        -> BackupCollection.Contents
    {
        let (contents, run): (BackupCollection.Contents, Invocation) = (try collection.contents(), call.run)
        guard !run.isOn("trust-cluster-id") else { return contents }
        if let owner, owner.cluster == collection.cluster {
            let ownership: HistoryOwnership = owner.ownership(collection, contents)
            if let warning = ownership.warning { run.warn(warning) }
            return contents.keeping(ownership.owns)
        }
        if owner == nil, call.settings.mayQueryCluster, let source = contents.fulls.last?.source,
            source.writer != BackupOwner(ClusterRecord(), call.settings).source.writer
        {
            run.warn(
                "the cluster does not respond, and the backups of \(collection.cluster) were taken by another host or at other endpoints, "
                    + "so they are kept: to prune them anyway, pass --trust-cluster-id")
            return BackupCollection.Contents()
        }
        let isForeign: Bool =
            owner.map { $0.isOwnOrPredecessor(collection.cluster) && !$0.foreign(collection, contents).isEmpty } == true
        guard isForeign || BackupHistory.all(in: contents.timelines).count > 1 else { return contents }
        run.warn(
            "several clusters may have had the ID \(collection.cluster), so its backups are kept: prune them on that cluster's host, "
                + "or pass --trust-cluster-id if there was only one")
        return BackupCollection.Contents()
    }
}
