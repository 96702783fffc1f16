import CommandLine
import LinuxHost

/// The state that a restore's arguments select among the backups.
public struct SelectedBackup {
    let point: RestorationPoint
    /// The highest revision in the destination.
    let highestRevision: Int64
    /// The revision and its time, as text.
    public let state: String

    /// Prints the backup that it has selected.
    /// - Parameter arguments: as for `quorate backup restore`.
    public init(arguments: [String]) throws(CommandFailure) {
        let command: Command = BackupCommand.restoration
        let settings: BackupSettings = try .read(CommandWords(arguments, of: command), command: command)
        try self.init(BackupCall(settings) { _ = fail($0 + "\n", 0) })
    }

    init(_ call: BackupCall) throws(CommandFailure) {
        let catalog = try BackupCatalog(call)
        point = try RestorationPoint.wanted(call.run, in: try catalog.only(call.run.options.text("cluster-id")))
        (state, highestRevision) = (try point.text(), catalog.highestRevision)
        catalog.announce(point, call.run)
        if let warning = try point.authWarning() { call.run.warn(warning) }
    }

    /// The revision for a restored cluster: well above the backups, and above `seen`.
    public func startingRevision(above seen: Int64) -> Int64 {
        let bump: Int64 = FileRestoration.defaultBump(from: point.revision, above: max(seen, highestRevision))
        let (sum, overflows) = point.revision.addingReportingOverflow(bump)
        return overflows ? .max : sum
    }

    /// Writes the page file, and verifies it.
    public func assemble(at path: String) throws(CommandFailure) {
        try BackupRestoration(point, on: LinuxDisk()).assemble(at: path)
    }
}
