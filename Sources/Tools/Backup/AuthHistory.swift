import Bytes
import CommandLine

/// The service saw users, roles or the authentication setting change. Times are in seconds of the Unix epoch.
struct AuthChange: Equatable {
    /// The last time at which the earlier state was seen.
    var after: Int64
    /// When the new state was first seen.
    var seen: Int64
    /// The new ``AuthState/fingerprint``.
    var state: String

    /// Whether the cluster may have had it at that time although the backup does not.
    func isMissing(from full: BackupManifest, at time: Int64) -> Bool {
        seen >= full.time && state != full.authState && after <= time
    }
}

extension AuthChange {
    var json: JSON { .object([.init("after", .whole(after)), .init("seen", .whole(seen)), .init("state", .string(state))]) }

    init?(_ json: JSON) {
        guard let after = json["after"]?.int64, let seen = json["seen"]?.int64, let state = json["state"]?.string,
            [after, seen].allSatisfy(TimeText.range.contains)
        else { return nil }
        self.init(after: after, seen: seen, state: state)
    }
}

/// Turns polled fingerprints into the changes that a timeline's head lists.
struct AuthHistory {
    private(set) var changes: [AuthChange]
    /// nil before the first poll.
    private var state: String?
    private var lastPoll: Int64
    private let keptSeconds: Int64

    /// About 60 KB of a head. When full, the oldest change is dropped.
    private static let mostChanges = 1_000

    /// - Parameter keepLog: the recovery window in seconds. The full backup that precedes it may be up to a day older.
    init(continuing head: BackupTimeline.Head, keepLog: Int64) {
        (changes, lastPoll, keptSeconds) = (head.authChanges, head.time, keepLog + 86_400)
    }

    /// - Parameter newest: the newest full backup.
    mutating func saw(_ fingerprint: String, at time: Int64, newest: BackupManifest?) {
        defer { (state, lastPoll) = (fingerprint, time) }
        let sinceBackup = changes.last.flatMap { $0.seen >= newest?.time ?? 0 ? $0.state : nil }
        guard let before = state ?? sinceBackup ?? newest?.authState, !before.isEmpty, before != fingerprint else { return }
        // One entry covers all changes between two full backups.
        if let last = changes.last, last.after > newest?.time ?? 0 {
            changes[changes.count - 1] = AuthChange(after: last.after, seen: time, state: fingerprint)
        } else {
            changes.append(AuthChange(after: min(lastPoll, time), seen: time, state: fingerprint))
        }
        changes = changes.filter { $0.seen >= time - keptSeconds }.suffix(Self.mostChanges)
    }
}
