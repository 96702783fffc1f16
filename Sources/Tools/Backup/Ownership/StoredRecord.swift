import Bytes
import ClusterIdentity
import CommandLine
import DataFiles
import Enrolment
import Rebuild
import Records

/// `record-TIME.json`: a cluster record beside the backups. Each version is a new file, because a bucket may forbid overwriting.
struct StoredRecord: Equatable {
    /// A record is stored again after this time, before a lifecycle rule can expire it.
    static let refreshSeconds: Int64 = 86_400

    /// In microseconds of the Unix epoch.
    let time: Int64
    let record: ClusterRecord
    /// The files of the CAs as JSON, encrypted with age; empty without `store-ca-keys`.
    let sealedFiles: [UInt8]
    /// Of those files and their recipients. A host cannot decrypt them to see whether they have changed.
    let digest: String

    var fileName: String { "record-\(time).json" }

    /// Whether the older one can be deleted.
    func supersedes(_ old: StoredRecord) -> Bool {
        var merged: ClusterRecord = record
        merged.merge(old.record)
        merged.name = record.name
        merged.policy?.update(from: record)
        return old.time < time && merged == record && (old.sealedFiles.isEmpty || !sealedFiles.isEmpty)
            && (old.record.authority == record.authority || record.retiredAuthorities.contains(old.record.authority))
            && BackupSource(members: record.members).placement(of: BackupSource(members: old.record.members)) == .same
    }
}

extension BackupCollection {
    /// The oldest first.
    func records(noting unreadable: inout [UnreadableFile]) throws(CommandFailure) -> [StoredRecord] {
        var found: [StoredRecord] = []
        for name in try storage.names(of: cluster) where name.hasPrefix("record-") && name.hasSuffix(".json") {
            let stored: StoredRecord? = try parse(name, noting: &unreadable) { json in
                guard let time = Int64(name.dropFirst(7).dropLast(5)), (0 ..< .max).contains(time),
                    let record = ClusterRecord(json),
                    MemberIdentity.text(record.cluster) == cluster,
                    let sealed = Array(json.text(of: "caFiles").utf8).withUnsafeBytes(Base64.decode)
                else { return nil }
                return StoredRecord(time: time, record: record, sealedFiles: sealed, digest: json.text(of: "caFilesDigest"))
            }
            if let stored { found.append(stored) }
        }
        return found.sorted { $0.time < $1.time }
    }

    /// Does nothing if the same was stored recently. Returns the record with the revocations that were stored before.
    /// - Parameters:
    ///   - files: of the CAs. They are stored only if they can be encrypted.
    ///   - takesBackups: only such a host replaces the members' settings, so that hosts which differ do not take turns for ever.
    func store(_ record: ClusterRecord, files: [String: String], takesBackups: Bool) throws(CommandFailure) -> ClusterRecord {
        var unreadable: [UnreadableFile] = []
        let (present, now): ([StoredRecord], Int64) = (try records(noting: &unreadable), BackupTimeline.newID())
        var record: ClusterRecord = record.withRevocations(of: present)
        if let stored = present.last?.record.settings, !stored.isEmpty, !takesBackups || record.settings.isEmpty {
            record.settings = stored
        }
        let plain: [UInt8]? = files.isEmpty || keys.recipients.isEmpty ? nil : JSON.strings(files).bytes()
        let digest: String = plain.map { FileDigest.text($0 + keys.fingerprint.utf8) } ?? ""
        if let last = present.last, last.record == record, last.digest == digest,
            now - last.time < StoredRecord.refreshSeconds * 1_000_000
        {
            return record
        }
        // The newest must sort last, whatever the hosts' clocks say.
        let new: StoredRecord = StoredRecord(
            time: max(now, (present.last?.time ?? 0) + 1), record: record, sealedFiles: try plain.map(keys.encrypt) ?? [],
            digest: digest)
        let fields: [JSON.Field] = [
            .init("caFiles", .string(Base64.encode(new.sealedFiles))), .init("caFilesDigest", .string(digest)),
        ]
        try storage.write(
            JSON.object((record.json.object ?? []) + fields).bytes() + [UInt8(ascii: "\n")], as: new.fileName, of: cluster)
        // The key may lack the permission to delete.
        try? storage.remove(present.filter(new.supersedes).map(\.fileName), of: cluster)
        return record
    }
}

extension BackupCall {
    /// Stores the record of this host's member, if it belongs to that cluster.
    /// - Returns: false if the backups have revocations that the member could not be given.
    @discardableResult
    func storeRecord(of cluster: String, takesBackups: Bool) throws(CommandFailure) -> Bool {
        // The member learns of a recovery or restore before the service does.
        guard settings.localRecord?.predecessors.map(MemberIdentity.text).contains(cluster) != true else { return true }
        do {
            guard let pki = settings.pki,
                case var record = try pki.record(damaged: { if settings.storesAuthorities { throw $0 } }),
                MemberIdentity.text(record.cluster) == cluster, pki.issuesCertificates || !settings.storesAuthorities
            else {
                if settings.storesAuthorities {
                    throw CommandFailure("store-ca-keys is set, but this host has no member of cluster \(cluster) with CA keys")
                }
                return true
            }
            let local: ClusterRecord = record
            // Without the member's ID, all hosts store the same.
            (record.member, record.backup) = (0, .best(of: [settings.defaults, record.backup]))
            let stored: ClusterRecord = try collection(of: cluster).store(
                record, files: settings.storesAuthorities ? pki.authorityFiles() : [:], takesBackups: takesBackups)
            return try giveRevocations(of: stored, toMemberWith: local)
        } catch { throw CommandFailure(reason: error) }
    }
}
