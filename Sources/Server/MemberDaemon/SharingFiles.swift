import Bytes
import ClusterIdentity
import Configuration
import Enrolment
import Glibc
import LinuxHost
import Rebuild
import Records
import Sharing
import Synchronization
import TLS

/// Reads and writes the files of ``StateSharing``. It blocks.
final class SharingFiles: Sendable {
    let cluster: UInt64
    let pki: PKIDirectory
    private let settings: RunningSettings<MemberConfiguration>
    private let paths: [String]
    /// Parsing the files each time would add a tenth to the CPU time of an idle member.
    private let last: Mutex<(versions: [FileFingerprint], configuration: MemberConfiguration, files: SharedFiles)?> = Mutex(nil)

    init(settings: RunningSettings<MemberConfiguration>, cluster: UInt64) {
        let configuration: MemberConfiguration = settings.current
        (self.settings, self.cluster, pki) = (settings, cluster, PKIDirectory(configuration.pkiDirectory))
        paths = [
            pki.recordFile, pki.path + "/" + PKIDirectory.revocationsName, pki.keyFile(.client), pki.rotationFile,
            EnforcingMembers.file(pki),
            RebuildFiles.recordPath(in: configuration.directory), BackupFile.path(beside: configuration),
        ]
    }

    func read() -> SharedFiles {
        let (versions, configuration): ([FileFingerprint], MemberConfiguration) = (FileFingerprint.all(paths), settings.current)
        if let last = last.withLock({ $0 }), last.versions == versions, last.configuration == configuration { return last.files }
        let files: SharedFiles = parse(configuration)
        // A read error may pass without a change to the file.
        let isIntact: Bool =
            files.intactRecord != nil && files.revocations != nil && files.authority != nil && files.backup != nil
        last.withLock { $0 = isIntact && FileFingerprint.haveSettled(versions) ? (versions, configuration, files) : nil }
        return files
    }

    /// The components that use the other files report their damage.
    private func parse(_ configuration: MemberConfiguration) -> SharedFiles {
        var (files, authorities): (SharedFiles, ClusterRecord) = (SharedFiles(), ClusterRecord())
        do { files.record = try pki.storedRecord().map(SharedFiles.Record.intact) ?? .missing } catch {
            files.record = pki.hasCorruptRecord ? .corrupt(reason: "\(error)") : .unreadable(reason: "\(error)")
        }
        if (try? pki.readAuthorities(into: &authorities)) != nil || !authorities.authority.isEmpty {
            (files.authority, files.retiredAuthorities) = (authorities.authority, authorities.retiredAuthorities)
        }
        (files.revocations, files.enforcing) = (try? pki.revocations(), EnforcingMembers(pki))
        files.origin = try? configuration.rebuildFiles.record()
        (files.backup, files.settings) = (try? BackupDefaults(beside: configuration), configuration.clusterSettings)
        return files
    }

    /// Throws if the revocations were not stored, and reports any other failure.
    func write(_ changes: SharedFiles.Changes, failed: (any Error) -> Void) throws {
        last.withLock { $0 = nil }
        // A write would create it again, after quorate leave or the operator has moved it away.
        guard PrivateFile.exists(pki.path) else {
            if changes.revocations == nil { return }
            throw EnrolmentError("\(pki.path) does not exist")
        }
        if let revocations = changes.revocations { try pki.store(revocations) }
        do {
            if let origin = changes.origin { try settings.current.rebuildFiles.merge(origin, in: cluster) }
            if let record = changes.record { try store(record) }
            try changes.enforcing?.write(to: pki)
        } catch { failed(error) }
    }

    private func store(_ record: ClusterRecord) throws {
        try pki.store(record)
        let others: [JSON] = record.members.filter { $0.id != record.member }.map { JSON(texts: $0.clientURLs) }
        let text: String = JSON.array(others).text() + "\n"
        if text != SmallFile.text(pki.otherMembersFile) ?? "[]\n" { try PrivateFile.write(text, to: pki.otherMembersFile) }
    }

    /// For the age of the data in the plan of a recovery. The WAL cannot show that, because every start writes to it.
    func noteContact() {
        let descriptor: CInt = open(pki.contactFile, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { return }
        futimens(descriptor, nil)
        close(descriptor)
    }
}
