import CommandLine
import Configuration
import Enrolment
import LinuxHost
import LocalHost

/// Installs a new member's files, and starts it. The certificates are prepared in a staging directory, whose rename completes the
/// installation. Until the member has created its data, everything can be undone.
struct MemberSetup {
    /// For each of ``files``, the file in the staging directory which records that this setup has written it.
    private static let marks: [String] = ["wrote-member-yaml", "wrote-backup-yaml"]
    /// The contents of the marks if ``MemberFile/isRetired``.
    private static let retiredMark: String = "retired"

    let layout: HostLayout
    /// "init", or the fingerprint of the join's token.
    let origin: String
    let staging: PKIDirectory

    private var pki: PKIDirectory { layout.pki }
    /// An earlier member's directory, until the new member has started.
    private var displaced: String { pki.path + ".old" }
    private var files: [GeneratedFile] { Self.files(layout) }

    private static func files(_ layout: HostLayout) -> [GeneratedFile] {
        [layout.configurationFile(.member), layout.backupConfiguration].map(GeneratedFile.init)
    }

    /// Neither locks nor writes.
    init(inspecting layout: HostLayout, command: String, origin: String) {
        self.layout = layout
        self.origin = origin
        staging = PKIDirectory(layout.pki.path + "." + command)
    }

    init(_ layout: HostLayout, command: String, origin: String) throws {
        self.init(inspecting: layout, command: command, origin: origin)
        try layout.prepare(for: .member)
        if !PrivateFile.exists(pki.path), PrivateFile.exists(displaced) { try LinuxDisk().renameDurably(displaced, to: pki.path) }
    }

    /// An earlier run of this command has installed the files.
    var isInstalled: Bool { SmallFile.text(pki.path + "/origin") == origin }
    /// And its member has never started.
    var isUndoable: Bool { isInstalled && PrivateFile.exists(pki.firstStartFile) }

    /// Those of this host's earlier members, and not of an interrupted run. The newest last.
    var formerPKIs: [PKIDirectory] {
        let path: String = isUndoable ? displaced : pki.path
        return KeptAuthorities(of: pki).all + (PrivateFile.exists(path) ? [PKIDirectory(path)] : [])
    }

    /// The host's file from before any interrupted run. It need not exist.
    var ownBackupConfiguration: String { hasWritten(Self.marks[1]) ? files[1].previousPath : files[1].path }
    /// Likewise, also after `quorate leave` has renamed it.
    var ownMemberConfiguration: String {
        hasWritten(Self.marks[0]) || !PrivateFile.exists(files[0].path) ? files[0].previousPath : files[0].path
    }

    /// The operator may have edited the file of a run that was completed, but whose member has not started.
    func memberFile() throws -> MemberFile {
        guard isUndoable, PrivateFile.exists(files[0].path) else { return try originalFile() }
        return MemberFile(own: try OwnSettings(files[0].path), isRetired: false, layout: layout)
    }

    private func originalFile() throws -> MemberFile {
        let isRetired: Bool =
            hasWritten(Self.marks[0])
            ? [staging, pki].lazy.compactMap { SmallFile.text($0.path + "/" + Self.marks[0]) }.first == Self.retiredMark
            : !PrivateFile.exists(files[0].path)
        return MemberFile(own: try OwnSettings(ownMemberConfiguration), isRetired: isRetired, layout: layout)
    }

    private func hasWritten(_ mark: String) -> Bool {
        PrivateFile.exists(staging.path + "/" + mark) || isUndoable && PrivateFile.exists(pki.path + "/" + mark)
    }

    /// The data directory that holds data: the default one, or that of the present configuration.
    func existingData() -> String? {
        [layout.data(.member), try? layout.member()?.dataDirectory, try? memberFile().dataDirectory].compactMap(\.self).first(
            where: HostLayout.hasData)
    }

    func requireNoData() throws {
        guard let data = existingData() else { return }
        let start: String =
            layout.usesUnits
            ? "systemctl enable --now \(HostUnits.member) \(HostUnits.backup)"
            : "quorate member --config-file \(files[0].path.shellQuoted) "
                + "and quorate backup run --config-file \(files[1].path.shellQuoted)"
        throw CommandFailure(
            "\(data) holds a member's data. To start that member and its backups, run \(start)\n"
                + "To discard it, stop it and run quorate leave --force, "
                + "which renames the directory and member.yaml, deletes the member's own key, and keeps the CA keys"
        )
    }

    func createStaging() throws {
        try layout.createPrivateDirectory(staging.path, for: .member)
    }

    /// Keeps only the marks of what an interrupted run has written elsewhere.
    func emptyStaging() throws {
        for name in (try? LinuxDisk().list(staging.path)) ?? [] where !Self.marks.contains(name) {
            try LinuxDisk().removeIfPresent(staging.path + "/" + name)
        }
    }

    /// - Parameter cluster: the generated settings that differ between `init` and `join`.
    func install(
        _ plan: MemberPlan, _ backups: BackupSetup, cluster: MemberFile.Values, inherited: [String: String]?,
        presets: MemberFile.Values = []
    ) throws {
        let disk = LinuxDisk()
        let protection: MemberFile.Values = try plan.peerPortProtection(staging: staging, inherited: inherited ?? [:])
        let text: String = try plan.file.text(
            generated: plan.settings(issuesPeerCertificates: staging.issuesPeerCertificates) + cluster + protection,
            inherited: inherited,
            presets: presets + (layout.usesUnits ? [("log-outputs", "systemd/journal")] : []), staging: staging)
        // The unit's user may not be able to create them.
        for case let path? in [plan.file.dataDirectory, plan.file.walDirectory]
        where path != layout.data(.member) && !path.hasPrefix(plan.file.dataDirectory + "/") {
            try layout.createPrivateDirectory(path, for: .member)
        }
        // A former member that has lost its data is restarted until its disk is mounted. It must not start on half of the new files.
        if layout.usesUnits, HostUnits.isRunning(HostUnits.member) { try HostUnits.run(["stop", HostUnits.member]) }
        try PrivateFile.write(origin, to: staging.path + "/origin")
        try backups.warn()
        let contents = [text] + (backups.writesFile ? [backups.lines.map { $0 + "\n" }.joined()] : [])
        for (number, content) in contents.enumerated() {
            let mark = Self.marks[number]
            // A file that an interrupted run has written must not displace the operator's.
            if !hasWritten(mark), PrivateFile.exists(files[number].path) { try files[number].retire() }
            try PrivateFile.write(plan.file.isRetired ? Self.retiredMark : "", to: staging.path + "/" + mark)
            try files[number].write(content, for: layout.user(.member))
        }
        try plan.file.own.report(after: text, copy: files[0].previousPath)
        try PrivateFile.write("", to: staging.firstStartFile)
        Progress.done("wrote \(files[0].path)")
        if PrivateFile.exists(pki.path) {
            if PrivateFile.exists(displaced) { try KeptAuthorities(of: pki).keep(pki, unlessIn: staging) }
            // A directory from before an interrupted run is the one that is worth keeping.
            try PrivateFile.exists(displaced) ? disk.discard(pki.path) : disk.renameDurably(pki.path, to: displaced)
        }
        try disk.renameDurably(staging.path, to: pki.path)
        Progress.done("wrote \(pki.path)")
    }

    /// Starts the units, or prints the commands.
    func start() throws {
        if layout.usesUnits {
            // One request for both, so that an interruption leaves neither behind.
            try HostUnits.run(["--quiet", "enable", "--now", "--no-block", HostUnits.member, HostUnits.backup])
            try HostUnits.start(HostUnits.member)
            Progress.done("started \(HostUnits.member)")
        } else {
            print("Start the member, and optionally its backups:")
            print("  quorate member --config-file \(files[0].path.shellQuoted)")
            print("  quorate backup run --config-file \(files[1].path.shellQuoted)")
        }
        try KeptAuthorities(of: pki).keep(PKIDirectory(displaced), unlessIn: pki)
        try LinuxDisk().discard(displaced)
    }

    /// Stops the units of a member that has never started.
    func stopUnstarted() throws {
        if isUndoable, layout.usesUnits { try HostUnits.disable([HostUnits.member, HostUnits.backup]) }
    }

    /// Brings back the operator's files that a command replaced before it was killed, without having installed a member.
    static func restoreFilesBeforeInterruption(_ layout: HostLayout) throws {
        for (file, mark) in zip(files(layout), marks) where PrivateFile.exists(file.previousPath) {
            if ["init", "join"].contains(where: { PrivateFile.exists("\(layout.pki.path).\($0)/\(mark)") }) { try file.undo() }
        }
    }

    /// Removes the staging directory, and the installed files unless their member has run.
    func undo() throws {
        let disk = LinuxDisk()
        // Only these directories were found to be empty. An edit since then may name others, which hold data.
        let (original, installed): (MemberFile?, MemberFile?) = (try? originalFile(), try? memberFile())
        let isUnedited: Bool =
            original?.dataDirectory == installed?.dataDirectory && original?.walDirectory == installed?.walDirectory
        let own: MemberFile? = isUnedited ? original : nil
        let directories = [staging.path] + (isUndoable ? [pki.path] : [])
        for (file, mark) in zip(files, Self.marks) where directories.contains(where: { PrivateFile.exists($0 + "/" + mark) }) {
            // The marks go first, so that a repeated undo leaves the restored file alone.
            for directory in directories { try disk.removeIfPresent(directory + "/" + mark) }
            try file.undo()
        }
        if isUndoable {
            try own?.walFiles.forEach(disk.removeIfPresent)
            try disk.removeIfPresent((own?.dataDirectory ?? layout.data(.member)) + "/member")
            try disk.discard(pki.path)
            if PrivateFile.exists(displaced) { try disk.renameDurably(displaced, to: pki.path) }
        }
        try disk.discard(staging.path)
    }
}
