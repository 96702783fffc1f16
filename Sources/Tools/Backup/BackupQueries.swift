import ClusterAccess
import ClusterIdentity
import CommandLine
import Glibc
import LinuxHost

/// What other tools need to know about this host's backups.
public enum BackupQueries {
    /// What is known of a cluster before it is created.
    public struct Identity: Sendable {
        let name: String
        let clientURLs: [String]
        let secretKey: String

        public init(name: String, clientURLs: [String], secretKey: String) {
            (self.name, self.clientURLs, self.secretKey) = (name, clientURLs, secretKey)
        }
    }

    /// The ID of a cluster with backups that shares any part of the identity, or whose backups record no source.
    public static func cluster(matching identity: Identity, at location: BackupLocation) throws(CommandFailure) -> String? {
        let call: BackupCall = try location.open(decrypts: false) { _ in }
        // An etcd that this cluster replaces may have served plain HTTP.
        let addresses: Set<Substring?> = Set(identity.clientURLs.map { $0.split(separator: "/").last })
        func mayMatch(_ source: BackupSource?) -> Bool {
            guard let source, source.name != call.settings.clusterName ?? identity.name else { return true }
            return source.members.flatMap(\.clientURLs).contains { addresses.contains($0.split(separator: "/").last) }
        }
        for (collection, contents) in try BackupCatalog(call.storage.clusters().map(call.collection)).entries {
            var unreadable: [UnreadableFile] = contents.unreadable
            let records: [StoredRecord] = try collection.records(noting: &unreadable)
            if let file = unreadable.first, contents.fulls.isEmpty { throw CommandFailure(file.description) }
            let hasSecret: Bool = records.contains { $0.record.policy?.keys.member == identity.secretKey }
            if contents.fulls.contains(where: { hasSecret || mayMatch($0.source) }) { return collection.cluster }
        }
        return nil
    }

    /// Whether a setting of `backup.yaml` holds a credential.
    public static func isSecret(_ name: String, _ value: String) -> Bool {
        BackupSettings.flags.contains { $0.name == name && $0.traits?.isSecret == true } || name == "user" && value.contains(":")
    }

    /// The flags that the service's configuration file sets, which may include passwords, and the paths that follow from them.
    public static func service(
        configuredIn path: String
    ) throws(CommandFailure) -> (flags: [String: String], spool: String, socket: String) {
        let words: CommandWords = try CommandWords(["--config-file", path], of: BackupCommand.service)
        let flags: [String: String] = try BackupSettings.file(path, BackupCommand.service)
        let options: ControlOptions = ControlOptions(words, context: flags)
        let spool: String = BackupSettings.spool(options, url: options.text("to"))
        return (flags, spool, BackupSettings.socket(in: spool))
    }

    /// Where a service that was started with an earlier version of the file may respond.
    public static func fixedSocket(configuredIn path: String) -> String? { BackupSettings.fixedSocket(configuredIn: path) }

    /// Stores the record of this host's member, if its cluster or a predecessor has backups there. Changes the thread's file identity.
    public static func storeRecord(at location: BackupLocation) throws(CommandFailure) {
        let call: BackupCall = try location.open(decrypts: false) { _ in }
        guard let record = call.settings.localRecord else { return }
        let owner: BackupOwner = BackupOwner(record, call.settings)
        guard try call.storage.clusters().contains(where: owner.isOwnOrPredecessor) else { return }
        FileIdentity.assume(ownerOf: call.settings.spool)
        try call.storeRecord(of: owner.cluster, takesBackups: false)
    }

    /// The newest state that the backups have of a cluster, and its newest record; nil if there are none.
    public static func newest(of cluster: ClusterRecord, at location: BackupLocation) throws(CommandFailure) -> (
        revision: Int64, state: String, record: ClusterRecord
    )? {
        let call: BackupCall = try location.open(decrypts: false) { _ in }
        let owner: BackupOwner = BackupOwner(cluster, call.settings)
        let all: BackupCatalog = try BackupCatalog(call.storage.clusters().map(call.collection))
        let catalog: BackupCatalog = all.owned(by: owner).newestCluster(of: owner)
        guard !catalog.points.isEmpty else { return nil }
        let point: RestorationPoint = try .newest(in: catalog)
        return (point.revision, try point.text(), try RecordedCluster(of: point, in: all).record)
    }

    /// The revision that point-in-time recovery to `age` ago would reach.
    /// - Parameter location: the backup directory or bucket; nil for the configured one.
    public static func revision(olderThan age: Duration, cluster: String, in location: String?) throws(CommandFailure) -> Int64 {
        // Backups record whole seconds: take the last second that lies entirely before the target.
        let second = Int64(time(nil)) - age.components.seconds - (age.components.attoseconds > 0 ? 2 : 1)
        let flags = ["--cluster-id", cluster] + (location.map { ["--to", $0] } ?? [])
        let settings = try BackupSettings.read(
            try CommandWords(flags, of: BackupCommand.restoration), command: BackupCommand.restoration)
        let own = try BackupCall(settings) { _ = fail($0 + "\n", 0) }.collections()
        let histories: [BackupHistory] = try BackupCatalog(own).histories
        guard histories.allSatisfy({ histories.last?.isRelated(to: $0) == true || histories.last?.descends(from: $0) == true })
        else {
            throw CommandFailure("the backups with the ID \(cluster) are of several clusters: see quorate backup list")
        }
        let newest = try RestorationPoint.find(.backup, from: nil, in: own).timeline
        if let point = try? RestorationPoint.find(.time(second), from: nil, in: own), point.timeline.id == newest.id {
            return point.revision
        }
        guard let full = newest.fulls.last(where: { $0.taken <= second }) else {
            throw CommandFailure("no backup is that old")
        }
        return full.revision
    }
}
