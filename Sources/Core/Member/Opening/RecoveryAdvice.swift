import Host
import Records

/// What an operator can do about a damaged data directory, for every message that refuses one.
public struct RecoveryAdvice {
    private let directory: DataDirectory
    private let syncs: Bool

    /// - Parameter syncs: false with `--unsafe-no-fsync`.
    public init(_ directory: DataDirectory, syncs: Bool = true) { (self.directory, self.syncs) = (directory, syncs) }

    private var repair: String {
        let hasOwnWAL = directory.walPath != DataDirectory(directory.path).walPath
        return "quorate repair --data-dir \(directory.path)" + (hasOwnWAL ? " --wal-dir \(directory.walPath)" : "")
    }

    /// For a page file that differs from the other members'.
    public var forDifferentData: String { "To copy another member's data, run \(repair) --from MEMBER-URL" }

    /// For a page file that is damaged. It reads the WAL, to learn whether there are other members.
    public func forPageFile(on disk: any Disk) -> String {
        let fromBackup: String = "rebuilds the file from the WAL and a backup, or else lists what is damaged"
        guard (try? SoundLog(directory, on: disk))?.others.isEmpty != true else { return "Run \(repair), which \(fromBackup)" }
        return forDifferentData + ". Without --from, that command \(fromBackup)"
    }

    /// For a WAL or a snapshot file that is damaged.
    public var forLog: String {
        (syncs ? "" : Self.forUnsyncedLog) + "To replace this member, run \(repair). " + withoutOtherMembers
    }

    private static let forUnsyncedLog: String =
        "With --unsafe-no-fsync, a power cut loses part of the WAL. If most members report this, none can be repaired: "
        + "restore all of them from one page file, as in runbook/damaged-wal.md#if-no-other-member-survives. "

    /// For a log that is valid by itself, and lacks what this member has acknowledged to the others.
    private var forOutdatedLog: String {
        "If this is an old copy of this member's directory, replace the member: run \(repair) --member NAME. "
            + withoutOtherMembers
    }

    private var forFork: String {
        "To replace it, run \(repair). If it is no longer a member, run quorate leave --force, and join again. "
            + "Writes that only this member has taken are not in the cluster; see runbook/reverted-host.md"
    }

    public var forMissingLog: String {
        "If the files are lost, replace this member: run \(repair) --member NAME. " + withoutOtherMembers
    }

    public var withoutOtherMembers: String {
        "If no other member survives, start a new cluster from a backup, or from this page file if it is intact: "
            + "quorate snapshot restore \(directory.pageFilePath) --skip-hash-check --data-dir NEW-DIRECTORY, "
            + "with the new member's --name and --initial-* flags. "
            + "That loses all writes after the backup or the page file's last commit, even acknowledged ones; "
            + "see runbook/damaged-wal.md"
    }

    /// The reason for a refusal, followed by the advice as sentences of its own.
    public static func join(_ reason: String, _ advice: String?) -> String {
        advice.map { reason + (reason.hasSuffix("?") ? " " : ". ") + $0 } ?? reason
    }

    /// nil if the failure is not caused by damaged data.
    public func advice(after failure: MemberFailure, on disk: any Disk) -> String? {
        switch failure {
        case .missingLog, .missingFiles: forMissingLog
        case .raft: forOutdatedLog
        case .forked: forFork
        case .unfinishedReplacement: nil
        default: failure.isPageFileDamage ? forPageFile(on: disk) : failure.isLogDamage ? forLog : nil
        }
    }
}
