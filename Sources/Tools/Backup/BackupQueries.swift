import ClusterAccess
import CommandLine
import Glibc

/// What other tools need to know about this host's backups.
public enum BackupQueries {
    /// The backup service's status socket; nil if no service is configured or the configuration is not readable.
    public static func statusSocket() -> String? {
        try? service(configuredIn: BackupSettings.usualFile).socket
    }

    /// The flags that the service's configuration file sets, which may include passwords, and the paths that follow from them.
    public static func service(
        configuredIn path: String
    ) throws(CommandFailure) -> (flags: [String: String], spool: String, socket: String) {
        let words: CommandWords = try CommandWords(["--config-file", path], of: BackupCommand.service)
        let flags: [String: String] = try BackupSettings.file(words, BackupCommand.service)
        let spool: String = BackupSettings.spool(ControlOptions(words, context: flags))
        return (flags, spool, BackupSettings.socket(in: spool))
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
