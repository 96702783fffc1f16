import DataFiles
import Host
import Member
import Pods
import Raft
import Records
import Simulation

/// What surrounds the pods: the chart's settings, the Kubernetes API, the backup service and the restore Job.
final class SimulatedInstallation {
    var settings = BootstrapSettings()
    var record: InstallationRecord?
    var backups = RecordCall.Outcome.absent
    var isAPIDown = false
    /// Writes take effect, but their responses are lost.
    var losesResponses = false
    /// What the restore Job sends. Empty if the Job fails.
    var chunks: [RestoreChunk] = []
    private var versions = 0

    private static let label = "snap/member-id"

    func respond(to call: RecordCall) -> RecordCall.Outcome {
        if call == .readBackups { return backups }
        if isAPIDown { return .failed("connection refused") }
        if case .write(let new) = call {
            guard new.version == nil || new.version == record?.version else { return .failed("conflict") }
            versions += 1
            record = InstallationRecord(new.data, version: String(versions))
            if losesResponses { return .failed("timeout") }
        }
        return record.map { .found($0) } ?? .absent
    }

    /// Sets `restore.from` to a copy of a page file.
    func requestRestore(_ request: String, of database: [UInt8], as id: MemberID) throws {
        let (disk, directory, pod) = (FaultyDisk(sparesReads: true), DataDirectory("/job/data"), SimulatedPod.named[0])
        try disk.createDirectory("/job", permissions: 0o700)
        try disk.replace("/job/db", with: database, in: "/job")
        try SnapshotRestoration(
            disk: disk, source: "/job/db", directory: directory,
            founders: [MemberRecord(id: id, name: pod.name, peerURLs: pod.peerURLs)], name: pod.name, skipsHashCheck: true
        ).run()
        try disk.replace(directory.memberPath + "/" + Self.label, with: Array(String(id).utf8), in: directory.snapshotPath)
        // Most of the log's 64 MB is preallocated space.
        for name in try disk.list(directory.walPath) {
            let file = try disk.open(directory.walPath + "/" + name, .readWrite)
            try file.setSize(8_192)
            file.close()
        }
        (settings.request, chunks) = (.restore(request), [])
        try RestoreChunk.split(directory, on: disk, request: request, transfer: id) { chunks.append($0) }
    }

    /// The simulated network needs a member's ID before the member has read its log.
    func restoredMember(on disk: FaultyDisk) -> MemberID? {
        (try? disk.contents(of: "/data/member/" + Self.label, limit: 20)).flatMap { UInt64(String(decoding: $0, as: UTF8.self)) }
    }

    func runRestoreJob(for pod: SimulatedPod) throws {
        guard pod.report?.awaitedRestore != nil else { return }
        for chunk in chunks where try pod.receive(chunk) != RestoreChunk.accepted { return }
    }
}
