import Bytes
import ClusterAccess
import CommandLine
import Configuration
import EtcdAPI
import Glibc
import Host
import Lifecycle
import LinuxHost
import LocalHost
import Member
import Records

/// `quorate repair`: who holds other data than the rest, and how it gets theirs.
public enum RepairCommand {
    public static let command: Command = Command(
        "repair [MEMBER]", "Compare the members' data, and repair a member that differs or is damaged.",
        [
            Flag(
                "from", "SOURCE",
                "A member's name. With --data-dir: the URL of a running member, a snapshot file, or a directory or s3:// URL of backups."
            ).once,
            Flag("identity", "FILE", "Private keys that decrypt the backups.").once,
            Flag("drop-damaged", "With --data-dir, if nothing else works: let an only member go on without its damaged keys."),
            Flag(
                "data-dir", "DIRECTORY",
                "Data directory of the stopped Quorate or etcd member to repair; with MEMBER, that of the running member."
            ).once,
            .walDirectory,
            Flag(
                "member", "NAME|ID",
                "With --data-dir, the directory's member, if its WAL is missing or does not identify it. "
                    + "Without --from, this also replaces a member whose WAL looks intact."
            ).once,
            Flag(
                "delete-old-data",
                "Only delete the data that repairs, replacements, restores and leave have set aside, for this host's member or --data-dir."
            ),
            Flag("dry-run", "Run the checks, show the plan, and change nothing."),
            Flag("yes", "Do not prompt. Without MEMBER and --data-dir, clear CORRUPT alarms if all members are consistent."),
        ] + ControlOptions.flags,
        notes: """
            Without MEMBER and --data-dir, only reports which members differ and what to do. MEMBER is the member running on \
            this host. With --data-dir, a member with a corrupt WAL is replaced under a new ID, which needs no --from. \
            A damaged page file is rebuilt from the WAL and this host's backups, unless --from names a member. \
            Exit status: 0 if all voters respond and are consistent, 1 if not or if a repair failed.
            """,
        examples: [
            "Compare the data of all members": "",
            "On node3, show how its running member would be repaired": "node3 --dry-run",
            "Repair a stopped member from a healthy one": "--data-dir /var/lib/quorate/member --from https://10.0.8.1:2379",
            "Rebuild a stopped member's page file from a snapshot and the WAL":
                "--data-dir /var/lib/quorate/member --from snap.db",
            "List the old data that could be deleted": "--delete-old-data --dry-run",
        ], run: run
    ).reporting(canChange: true)

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        ProcessSignals.unblock()
        let run = try Invocation(call.words())
        return try run.perform { () throws(CommandFailure) in try choose(run) }
    }

    private static func choose(_ run: Invocation) throws(CommandFailure) {
        let (words, source) = (run.words, run.words.values["from"])
        guard run.layout == .simple || CommandReport.isSelected else { throw run.unsupported }
        if words.isOn("delete-old-data") { return try deleteOldData(run) }
        if words.isOn("drop-damaged"), words.values["data-dir"] == nil || !words.others.isEmpty || source != nil {
            throw .usage("--drop-damaged is for a stopped member: it requires --data-dir, and takes no MEMBER or --from")
        }
        if let name = try run.operands(0...1, "repair takes the name of one member").first {
            return try RunningRepair(run: run, name: name, source: source).carryOut()
        }
        if let path = words.values["data-dir"] {
            return try audited(path, words) { () throws(CommandFailure) in
                try repairStopped(directory(path, words), source: source, run)
            }
        }
        guard words.values["member"] == nil else { throw .usage("--member requires --data-dir") }
        guard source == nil else { throw .usage("--from requires the name of the member to repair, or --data-dir") }
        try report(run)
    }

    private static func directory(_ path: String, _ words: CommandWords) -> DataDirectory {
        let configured: String? = MemberConfiguration.owning(dataDirectory: path)?.walDirectory
        return DataDirectory(path, walPath: words.values["wal-dir"] ?? configured.flatMap { $0.hasPrefix("/") ? $0 : nil })
    }

    private static func audited(_ path: String, _ words: CommandWords, _ body: () throws(CommandFailure) -> Void)
        throws(CommandFailure)
    {
        var failure: CommandFailure?
        defer {
            if !words.isOn("dry-run") { CommandAudit("repair", words).record(dataDirectory: path, error: failure?.description) }
        }
        do { try body() } catch {
            failure = error
            throw error
        }
    }

    private static func deleteOldData(_ run: Invocation) throws(CommandFailure) {
        let words: CommandWords = run.words
        guard words.others.isEmpty, words.values["from"] == nil, words.values["member"] == nil else {
            throw .usage("--delete-old-data repairs nothing, and takes no MEMBER, --from or --member")
        }
        guard let path = words.values["data-dir"] ?? HostMember.configuration()?.dataDirectory, !path.isEmpty else {
            throw .usage("this host has no member's configuration: pass --data-dir")
        }
        try audited(path, words, OldDataDeletion(run: run, directory: directory(path, words)).carryOut)
    }

    private static func repairStopped(_ directory: DataDirectory, source: String?, _ run: Invocation) throws(CommandFailure) {
        guard access(directory.memberPath, F_OK) == 0 || errno != ENOENT else {
            throw CommandFailure(
                "\(directory.path) contains no WAL and no page file: check --data-dir. If the whole directory is lost, remove the member "
                    + "and add it again; see membership.md#replace-a-failed-host")
        }
        let lock = try StoppedRepair.lockPageFile(of: directory)
        defer { lock?.close() }
        let namesFiles: Bool = source.map(RepairSource.isNamed) ?? false
        if namesFiles, let damage = LogDamage.find(in: directory) {
            throw CommandFailure(RecoveryAdvice.join("the WAL is corrupt: \(damage)", RecoveryAdvice(directory).forLog))
        }
        if let replacement = try MemberReplacement(run, directory) { return try replacement.carryOut() }
        if let source, !namesFiles {
            return try StoppedRepair(run, directory: directory, source: source).carryOut(hasPageFile: lock != nil)
        }
        lock?.close()
        guard var repair = try RebuildingRepair(run, directory) else {
            throw .usage(
                "\(directory.pageFilePath) is not damaged. To replace its data, --from must be the URL of a running member")
        }
        try repair.carryOut()
    }

    /// For a stopped member's source that does not respond.
    /// - Parameter otherwise: what works without any other member.
    static func adviceWithoutSource(_ run: Invocation, otherwise: String) -> String {
        run.words.values["from"]?.contains(":") == false
            ? "With --data-dir, --from takes a URL such as https://10.0.8.1:2379, not a member's name." : otherwise
    }

    // MARK: Report

    private static func report(_ run: Invocation) throws(CommandFailure) {
        let data = try MemberData(try run.cluster(), run.options, waits: run.isOn("yes"))
        let accused = try run.ask(AlarmRequest(action: .get)).alarms.filter { $0.alarm == .corrupt }
        CommandReport.set("corrupt_alarms", .array(accused.map { .string(hexadecimal($0.memberID)) }))
        list(data, run)
        for member in data.members {
            for gap in member.notCompared { run.output.line("\(member.title): could not compare \(gap)") }
        }
        for alarm in accused {
            let name = data.members.first { $0.id == alarm.memberID }?.title ?? "the whole cluster"
            run.output.line("alarm CORRUPT on \(name)")
        }
        guard data.isSame else {
            run.output.line(advice(data))
            throw CommandFailure.alreadyTold(1)
        }
        guard data.haveAllVotersAnswered else {
            if data.members.contains(where: { $0.hash != nil }) {
                run.output.line("The members that responded have the same data.")
            }
            throw CommandFailure.alreadyTold(1)
        }
        let isComplete = data.members.allSatisfy(\.notCompared.isEmpty)
        let compared: String = data.members.contains { $0.hash == nil } ? "voters" : "members"
        run.output.line("All \(compared) have the same " + (isComplete ? "data." : "keys at the same revision."))
        guard !accused.isEmpty else { return }
        if run.isOn("yes"), run.isOn("dry-run") { CommandReport.markChanged() }
        guard run.isOn("yes"), !run.isOn("dry-run") else {
            return run.output.line("Writes fail until the alarm is disarmed: quorate repair --yes")
        }
        for alarm in accused {
            _ = try run.ask(AlarmRequest(action: .deactivate, memberID: alarm.memberID, alarm: .corrupt))
            CommandReport.markChanged()
        }
        run.output.line("The alarm is disarmed.")
    }

    /// One line for each member.
    static func list(_ data: MemberData, _ run: Invocation) {
        CommandReport.merge(
            .fields([
                "consistent": .bool(data.isSame && data.haveAllVotersAnswered), "revision": .count(data.revision),
            ]))
        let width = data.members.map(\.title.count).max() ?? 0
        // Reading the hash inside the loop crashes the optimizer of Swift 6.3.
        for (member, hash) in zip(data.members, data.members.map(\.hash)) {
            CommandReport.append(
                "members",
                .fields([
                    "member_id": .string(hexadecimal(member.id)), "name": .string(member.name),
                    "hash": hash.map(JSON.count), "differs": .bool(data.differing.contains(member)),
                    "detail": .string(data.verdict(on: member)),
                ]))
            let padding = String(repeating: " ", count: width - member.title.count)
            run.output.line("\(member.title)\(padding)  \(data.verdict(on: member))")
        }
    }

    private static func advice(_ data: MemberData) -> String {
        let names = data.differing.map(\.title)
        guard let majority = data.majority else {
            return
                "No majority agrees, so you must decide which member is correct: quorate ctl diff URL URL shows the differences."
                + " Then repair the others with --from."
        }
        let source = majority.title
        let listed = names.joined(separator: ", ")
        return """
            \(listed): data differs from the majority. Run quorate repair NAME on the member's host to copy the data of \(source) or another healthy member. \
            For a stopped member or an etcd member: quorate repair --data-dir DIRECTORY --from URL
            """
    }

    /// Names the first keys that differ, and says how many there are.
    static func show(_ difference: inout KeyDifference, _ run: Invocation) throws(CommandFailure) {
        var count = 0
        while let (old, new) = try difference.next() {
            count += 1
            guard count <= shownKeys else { continue }
            run.output.line(Array((old == nil ? "+ " : new == nil ? "- " : "~ ").utf8) + (new ?? old ?? KeyValue()).key)
        }
        run.output.line(count > shownKeys ? "and \(count - shownKeys) more" : "\(count) keys differ")
    }
    private static let shownKeys = 20

    /// Ends a dry run.
    static func showPlan(_ plan: String, _ run: Invocation, isChange: Bool = true) {
        CommandReport.set("plan", .array([.string(plan)]))
        if isChange { CommandReport.markChanged() }
        run.output.line("Plan: \(plan)\nThis was a dry run: nothing was changed.")
    }

    /// Somebody at a terminal is asked; scripts go on.
    static func confirm(_ question: String, _ run: Invocation) throws(CommandFailure) {
        guard isatty(0) != 0, isatty(2) != 0, !run.isOn("yes") else { return }
        run.output.flush()
        _ = fail("\(question) Continue? [y/N] ", 0)
        guard let answer = readLine()?.lowercased(), answer == "y" || answer == "yes" else {
            throw CommandFailure("nothing was changed")
        }
    }
}
