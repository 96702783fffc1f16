import ClusterAccess
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment

/// How `quorate status` learns that `backup.yaml` has changed since the service's start.
extension BackupSettings {
    /// A key that a flag or a variable overrides does not count.
    func pending() throws -> PendingSettings {
        let location: BackupLocation = try BackupLocation(words, of: BackupCommand.service)
        let file: [String: String] = try Self.file(location.configurationFile, BackupCommand.service)
        let (old, new): (ControlOptions, ControlOptions) = (
            ControlOptions(words, context: fileValues), ControlOptions(words, context: file)
        )
        // As for `backup list`, which never prompts for a password.
        let next: BackupSettings? = try? BackupSettings(words, location, file: file, BackupCommand.listing)
        let changed: [Flag] = try Self.flags.filter { next.map(equalMeanings)?[$0.name] != true }.filter {
            try $0.value == nil ? old.isOn($0.name) != new.isOn($0.name) : old.text($0.name) != new.text($0.name)
        }
        return PendingSettings(changed.map { ($0.name, $0.traits?.timing ?? .restart) }, isValid: next != nil)
    }

    /// For the settings that have a default, or several spellings.
    private func equalMeanings(_ other: BackupSettings) -> [String: Bool] {
        func same(_ path: KeyPath<BackupSettings, some Equatable>) -> Bool { self[keyPath: path] == other[keyPath: path] }
        return [
            "to": same(\.bucket) && (bucket != nil || same(\.spool)), "spool-dir": same(\.spool),
            "spool-limit": same(\.spoolLimit),
            "schedule": same(\.schedule), "log-interval": same(\.interval), "verify": same(\.verifies),
            "keep-log": same(\.retention.log),
            "keep-hourly": same(\.retention.hourly), "keep-daily": same(\.retention.daily),
            "keep-weekly": same(\.retention.weekly),
        ]
    }

    /// Where the service of a unit or of a `--dir` listens too, because its usual socket moves with `to` and `spool-dir`.
    static func fixedSocket(configuredIn path: String) -> String? {
        guard path != BackupFile.usualPath else { return socket(in: usualPlace) }
        let isSetUp: Bool =
            path == BackupFile.sibling("backup.yaml", of: path) && PrivateFile.exists(BackupFile.sibling("member.yaml", of: path))
        return isSetUp ? socket(in: BackupFile.sibling("backup", of: path)) : nil
    }

    /// A second service, whose flags name another destination, leaves the fixed socket to the first.
    var sockets: [String] {
        let given: ControlOptions = ControlOptions(words)
        let followsFile: Bool = given.text("to").isEmpty && given.text("spool-dir").isEmpty
        let fixed: String? =
            followsFile ? Self.fixedSocket(configuredIn: words.values["config-file"] ?? BackupFile.usualPath) : nil
        return Set([Self.socket(in: spool), fixed].compactMap(\.self)).sorted()
    }
}
