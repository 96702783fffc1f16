import Bytes
import CommandLine
import LinuxHost
import LocalHost

/// What a full backup says of itself, written after everything else: a backup without it does not exist.
struct BackupManifest: Equatable {
    /// The time at which it was begun, as 20261223-031500.
    var id: String
    var name = ""
    /// When it was begun, in seconds of the Unix epoch.
    var time: Int64
    /// When all that is in it had happened.
    var taken: Int64
    /// The cluster's id, in hexadecimal.
    var cluster: String
    /// The newest change in it.
    var revision: Int64
    var plainBytes: Int
    var storedBytes: Int
    /// Of the stored file.
    var sha256: String
    /// What a member told of its keys at that revision, and the compaction that the hash counts from; nil where none could be compared.
    var hash: UInt32?
    var compactRevision: Int64 = 0
    var release: String
    /// Of the cluster's users and roles, which changes do not tell of.
    var authRevision: UInt64 = 0
    var isEncrypted = false
    /// Which changes belong behind it: see ``BackupTimeline``.
    var timeline: Int64 = 0
    /// The member was asked for its hash, and the stored file was read again. Taken for granted of manifests that do not say.
    var isVerified = true
    /// ``AuthState/fingerprint``; empty where it is not known.
    var authState = ""
    /// ``BackupKeys/fingerprint``; empty in plain text, and in manifests of earlier releases.
    var recipients = ""
    /// Both are nil in manifests of earlier releases.
    var keyCount: Int64?
    var source: BackupSource?
    /// The restore or bootstrap that a StatefulSet's values requested while this cluster ran, and which is therefore used up.
    var bootstrapRequest: String = ""

    var clusterLabel: String { cluster + (source.map { " (\($0.label))" } ?? "") }

    /// What helps people to recognize it. The age is in hours, so that a script which compares two lists rarely sees it change.
    var details: [String] {
        let age: String = SystemClock.wallSeconds() - taken < 7_200 ? "under 2 h" : AgeText.since(taken)
        return [source?.label, keyCount.map { $0 == 1 ? "1 key" : "\($0) keys" }, age + " old"].compactMap(\.self)
    }

    /// False also where the recipients of an encrypted backup are not known.
    func isWritten(with keys: BackupKeys) -> Bool { isEncrypted != keys.recipients.isEmpty && recipients == keys.fingerprint }

    func isOlder(than other: BackupManifest) -> Bool { (time, id) < (other.time, other.id) }

    var fileName: String { "full-\(id).db.zst" + (isEncrypted ? ".age" : "") }
    var manifestName: String { "full-\(id).json" }

    var json: JSON {
        var fields: [JSON.Field] = [
            .init("format", .integer(isEncrypted ? 2 : 1)), .init("id", .string(id)), .init("name", .string(name)),
            .init("time", .whole(time)),
            .init("taken", .whole(taken)),
            .init("cluster", .string(cluster)), .init("revision", .whole(revision)),
            .init("plain_bytes", .whole(Int64(plainBytes))),
            .init("stored_bytes", .whole(Int64(storedBytes))), .init("sha256", .string(sha256)),
            .init("release", .string(release)), .init("auth_revision", .integer(authRevision)),
            .init("timeline", .whole(timeline)), .init("verified", .bool(isVerified)),
        ]
        if let hash { fields += [.init("hash", .integer(UInt64(hash))), .init("compact_revision", .whole(compactRevision))] }
        if !authState.isEmpty { fields.append(.init("auth_state", .string(authState))) }
        if !recipients.isEmpty { fields.append(.init("recipients_sha256", .string(recipients))) }
        if let keyCount { fields.append(.init("keys", .whole(keyCount))) }
        if let source { fields.append(.init("source", source.json)) }
        if !bootstrapRequest.isEmpty { fields.append(.init("bootstrap_request", .string(bootstrapRequest))) }
        return .object(fields)
    }
}

extension BackupManifest {
    /// nil for what is no manifest of a format that is known.
    init?(_ json: JSON) {
        guard let format = json["format"]?.int64, (1...2).contains(format), let id = json["id"]?.string,
            id.utf8.allSatisfy({ $0 == 0x2d || (0x30...0x39).contains($0) }),
            let time = json["time"]?.int64, let cluster = json["cluster"]?.string, let revision = json["revision"]?.int64,
            let plain = json["plain_bytes"]?.int64, let stored = json["stored_bytes"]?.int64, let sha256 = json["sha256"]?.string,
            [time, json["taken"]?.int64 ?? time].allSatisfy(TimeText.range.contains), (0..<Int64.max).contains(revision),
            plain >= 0,
            stored >= 0
        else { return nil }
        self.init(
            id: id, name: json["name"]?.string ?? "", time: time, taken: json["taken"]?.int64 ?? time, cluster: cluster,
            revision: revision, plainBytes: Int(plain),
            storedBytes: Int(stored), sha256: sha256, hash: json["hash"]?.uint64.flatMap { UInt32(exactly: $0) },
            compactRevision: json["compact_revision"]?.int64 ?? 0, release: json["release"]?.string ?? "",
            authRevision: json["auth_revision"]?.uint64 ?? 0, isEncrypted: format == 2,
            timeline: json["timeline"]?.int64 ?? 0, isVerified: json["verified"]?.bool ?? true,
            authState: json["auth_state"]?.string ?? "", recipients: json["recipients_sha256"]?.string ?? "",
            keyCount: json["keys"]?.int64, source: json["source"].flatMap { BackupSource($0) },
            bootstrapRequest: json["bootstrap_request"]?.string ?? "")
    }
}
