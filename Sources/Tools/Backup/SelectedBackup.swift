import Bytes
import ClusterIdentity
import CommandLine
import LinuxHost
import LocalHost
import Telemetry

/// The state that a restore's arguments select among the backups.
public struct SelectedBackup {
    let point: RestorationPoint
    private let catalog: BackupCatalog
    /// The revision and its time, as text.
    let state: String
    /// The request has named a backup that is neither the owner's nor a predecessor's.
    public let isForeign: Bool

    /// Prints the backup that it has selected.
    /// - Parameters:
    ///   - owner: the cluster that is being restored, if it is known.
    ///   - isCertain: false if the owner is merely this host's former cluster, which counts only if it has backups there.
    public init(_ request: RestoreRequest, at location: BackupLocation, for owner: ClusterRecord?, isCertain: Bool)
        throws(CommandFailure)
    {
        let call: BackupCall = try location.open(decrypts: true) { _ = fail($0 + "\n", 0) }
        try self.init(
            request, call, for: owner.map { isCertain ? BackupOwner($0, call) : BackupOwner($0, call.settings) },
            isCertain: isCertain)
    }

    /// For a restore into files. Only a cluster record says whose backups are meant, because the cluster at the endpoints may have been
    /// restored by hand, and then does not know its predecessors.
    init(_ call: BackupCall) throws(CommandFailure) {
        let record: ClusterRecord? = call.settings.localRecord
        try self.init(RestoreRequest(call.run.words), call, for: record.map { BackupOwner($0, call.settings) }, isCertain: true)
        if record == nil, let owner = BackupOwner.responding(to: call, comparesData: false) {
            owner.warnUnlessOwn(point, in: catalog, call.run)
        }
    }

    private init(_ request: RestoreRequest, _ call: BackupCall, for owner: BackupOwner?, isCertain: Bool) throws(CommandFailure) {
        catalog = try BackupCatalog(call)
        let owner: BackupOwner? = owner?.newestSuccessor(in: catalog)
        let own: BackupCatalog? = owner.map(catalog.owned)
        point = try request.select(
            in: catalog, configured: call.run.options.text("cluster-id"),
            for: isCertain || own?.points.isEmpty == false ? owner : nil)
        (state, isForeign) = (try point.text(), own?.points.map(\.full).contains(point.full) == false)
        try point.report()
        catalog.announce(point, call.run)
        if let warning = try point.authWarning() { call.run.warn(warning) }
    }

    /// A chart's values stay in place, so the `--cluster-id` of one restore would take the next one back to the same state.
    func refuseIfSuperseded() throws(CommandFailure) {
        let histories: [BackupHistory] = catalog.histories
        guard point.goal == .newest, let own = histories.first(where: { $0.contains(point.full) }) else { return }
        let successors: [BackupHistory] = histories.filter { $0.cluster != own.cluster && $0.end > own.end && $0.continues(own) }
        guard let newest = successors.max(by: { $0.end < $1.end })?.newest.cluster else { return }
        throw catalog.refusal(
            "cluster \(own.newest.cluster) has been restored before, and cluster \(newest) has its later changes: "
                + "set --cluster-id to that, or select the older state by its backup's ID and --revision")
    }

    /// The highest revision in the destination.
    public var highestRevision: Int64 { catalog.highestRevision }
    /// For a plan. A quiet cluster may have had the revision for longer than the users that are restored with it.
    public var summary: String {
        let time: Int64 = if case .time(let wanted) = point.goal { wanted } else { (try? point.time()) ?? point.full.taken }
        return
            "revision \(point.revision) of \(TimeText.text(time)) (\(AgeText.since(time)) ago), from cluster \(point.full.clusterLabel)"
    }
    public var revision: Int64 { point.revision }
    public var needsIdentity: Bool { point.full.isEncrypted && point.collection.keys.identities.isEmpty }
    /// Names this state for ``RestoreRequest/init(pin:)``.
    public var pin: String { "\(point.collection.cluster) \(point.full.id) \(point.revision)" }

    public func recordedCluster() throws(CommandFailure) -> RecordedCluster { try RecordedCluster(of: point, in: catalog) }

    /// The revision for a cluster that is restored at `revision`: well above `seen`.
    public static func startingRevision(from revision: Int64, above seen: Int64) -> Int64 {
        let (sum, overflows) = revision.addingReportingOverflow(FileRestoration.defaultBump(from: revision, above: seen))
        return overflows ? .max : sum
    }

    /// Writes the page file, and verifies it.
    public func assemble(at path: String) throws(CommandFailure) {
        try BackupRestoration(point, on: LinuxDisk()).assemble(at: path)
    }
}
