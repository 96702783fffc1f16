import Bytes
import CommandLine
import Configuration
import DataFiles
import Lifecycle
import LinuxHost
import Member
import OfflineMember
import Raft
import Rebuild
import Records

/// `quorate recover`: which of the directories that are left holds the newest data, after more than half of the members were lost.
public enum RecoverCommand {
    public static let command: Command = Command(
        "recover [FILE...]", "After quorum loss, make a new cluster from this member's data.",
        RecoveryCommand.command.flags + [
            Flag(
                "data-dir", "DIRECTORY",
                "Describe the data of a stopped Quorate or etcd member, for --compare on another host."),
            .walDirectory,
            Flag("compare", "Compare files that hold the output of --data-dir from each host."),
        ], notes: RecoveryCommand.command.notes, examples: RecoveryCommand.command.examples, run: run
    ).reporting()

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let words = try call.words()
        guard words.values["data-dir"] != nil || words.isOn("compare") else {
            return call.table.run(RecoveryCommand.command, call.arguments)
        }
        let ownFlags: [Flag] = RecoveryCommand.command.flags.filter { $0.name != CommandReport.flag.name }
        if let flag = ownFlags.first(where: { words.values[$0.name] != nil || words.isOn($0.name) }) {
            throw .usage("--\(flag.name) cannot be used with --data-dir or --compare")
        }
        ProcessSignals.unblock()
        switch (words.values["data-dir"], words.isOn("compare")) {
        case (let path?, false):
            guard words.others.isEmpty else { throw .usage("--data-dir takes no files") }
            let check = try DirectoryCheck.onThreadOfItsOwn(
                DataDirectory(path, walPath: words.values["wal-dir"]), startedAs: .automatic)
            guard !check.isInUse else {
                throw CommandFailure(
                    "\(path) is in use by another process: stop the member first", exitCode: CommandFailure.inUse)
            }
            var left = try LeftDirectory(check)
            try left.readPendingChanges(in: check.directory)
            print(left.json.text())
            CommandReport.merge(left.json)
        case (nil, true):
            guard !words.others.isEmpty else { throw .usage("--compare requires files with the output of --data-dir") }
            var found: [LeftDirectory] = []
            for path in words.others { found.append(try LeftDirectory(file: path)) }
            let comparison = try DirectoryComparison(found)
            print(comparison.text)
            CommandReport.merge(
                .fields([
                    "directories": .array(comparison.directories.map(\.json)),
                    "newest": comparison.directories.first(where: \.refusals.isEmpty).map { .string($0.title) },
                ]))
        default: return call.failUsage()
        }
        return 0
    }
}

/// What `recover --data-dir` tells of one directory.
struct LeftDirectory: Equatable {
    /// The file that tells it; empty for the directory itself.
    var file = ""
    var cluster: UInt64
    var member: UInt64
    var name: String
    /// Of the last entry in the log.
    var term: UInt64
    var index: UInt64
    var revision: Int64
    /// Who belongs to the cluster, and has a vote.
    var voters: [Voter]
    /// The voters after each membership change past the commit index. The lost members may have committed those changes.
    var pendingVoters: [[UInt64]] = []
    /// Why no member starts on it.
    var refusals: [String]

    struct Voter: Equatable {
        let id: UInt64
        let name: String
    }

    init(_ check: DirectoryCheck) throws(CommandFailure) {
        guard let log = check.log else {
            throw CommandFailure(check.refusals.first ?? "\(check.directory.path) has no WAL: not a member's data directory")
        }
        (cluster, member, term) = (log.clusterID, log.memberID, log.lastTerm)
        index = log.range?.upperBound ?? log.snapshotIndex
        revision = check.pageFile?.revision ?? 0
        voters = check.membership.members.filter { !$0.isLearner }.map { Voter(id: $0.id, name: $0.name) }
            .sorted { ($0.name, $0.id) < ($1.name, $1.id) }
        name = check.membership.members.first { $0.id == log.memberID }?.name ?? ""
        refusals = check.refusals
    }

    mutating func readPendingChanges(in directory: DataDirectory) throws(CommandFailure) {
        do {
            let replay = try SavedLog(directory, on: RehearsalDisk(on: LinuxDisk())).replay
            var current = Set(voters.map(\.id))
            for entry in replay.entries where entry.kind != .normal && entry.index > replay.hardState.commit {
                for step in try ConfigurationChange(decoding: entry.kind, entry.data).steps {
                    if step.kind == .addVoter { current.insert(step.member) }
                    if step.kind == .remove { current.remove(step.member) }
                }
                pendingVoters.append(current.sorted())
            }
        } catch { throw CommandFailure(reason: error) }
    }

    var title: String { name.isEmpty ? MemberIdentity.text(member) : name }

    // MARK: JSON

    var json: JSON {
        .object([
            JSON.Field("cluster", .string(MemberIdentity.text(cluster))),
            JSON.Field("member", .string(MemberIdentity.text(member))),
            JSON.Field("name", .string(name)), JSON.Field("lastTerm", .integer(term)), JSON.Field("lastIndex", .integer(index)),
            JSON.Field("revision", .whole(revision)),
            JSON.Field(
                "voters",
                .array(
                    voters.map {
                        .object([JSON.Field("id", .string(MemberIdentity.text($0.id))), JSON.Field("name", .string($0.name))])
                    })),
            JSON.Field("pendingVoters", .array(pendingVoters.map { .array($0.map { .string(MemberIdentity.text($0)) }) })),
            JSON.Field("refusals", .array(refusals.map(JSON.string))),
        ])
    }

    init(file path: String) throws(CommandFailure) {
        guard let bytes = SmallFile.read(path) else { throw CommandFailure("cannot read \(path)") }
        do throws(JSONError) { try self.init(JSON(parsing: bytes), file: path) } catch {
            throw CommandFailure("\(path) is not the output of quorate recover --data-dir: \(error)")
        }
    }

    init(_ json: JSON, file: String) throws(JSONError) {
        func wanted<Value>(_ name: String, _ value: Value?) throws(JSONError) -> Value {
            guard let value else { throw JSONError(offset: 0, reason: "\(name) is missing") }
            return value
        }
        func id(_ json: JSON, _ name: String) throws(JSONError) -> UInt64 {
            try wanted(name, json[name]?.string.flatMap(MemberIdentity.parse))
        }
        self.file = file
        cluster = try id(json, "cluster")
        member = try id(json, "member")
        name = try wanted("name", json["name"]?.string)
        term = try wanted("lastTerm", json["lastTerm"]?.uint64)
        index = try wanted("lastIndex", json["lastIndex"]?.uint64)
        revision = try wanted("revision", json["revision"]?.int64)
        voters = []
        for voter in try wanted("voters", json["voters"]?.array) {
            voters.append(Voter(id: try id(voter, "id"), name: voter["name"]?.string ?? ""))
        }
        pendingVoters = (json["pendingVoters"]?.array ?? []).map {
            ($0.array ?? []).compactMap { $0.string.flatMap(MemberIdentity.parse) }
        }
        refusals = try wanted("refusals", json["refusals"]?.array).compactMap(\.string)
    }
}

/// Orders directories as members vote: by the term of the last log entry, and then by its index.
struct DirectoryComparison {
    /// The newest first.
    let directories: [LeftDirectory]

    init(_ found: [LeftDirectory]) throws(CommandFailure) {
        guard let first = found.first else { throw .usage("there is nothing to compare") }
        for (number, one) in found.enumerated() {
            guard one.cluster == first.cluster else {
                throw CommandFailure(
                    "\(first.file) is from cluster \(MemberIdentity.text(first.cluster)), but \(one.file) from \(MemberIdentity.text(one.cluster))"
                )
            }
            if let twin = found[..<number].first(where: { $0.member == one.member }) {
                throw CommandFailure("\(twin.file) and \(one.file) are from the same member, \(one.title)")
            }
        }
        directories = found.sorted { ($1.term, $1.index) < ($0.term, $0.index) }
    }

    var text: String {
        let width = directories.map(\.title.count).max() ?? 0
        var lines = directories.map { one in
            let padding = String(repeating: " ", count: width - one.title.count)
            let refusals = one.refusals.isEmpty ? "" : "; cannot be started: " + one.refusals.joined(separator: "; ")
            return "\(one.title)\(padding)  last entry \(one.index) of term \(one.term), revision \(one.revision)\(refusals)"
        }
        let usable = directories.filter(\.refusals.isEmpty)
        guard let newest = usable.first else {
            let advice = RecoveryAdvice(DataDirectory("DATA-DIR")).withoutOtherMembers
            return (lines + ["None of them can be started. Use the one with the highest revision.", advice]).joined(
                separator: "\n")
        }
        let equals = usable.dropFirst().prefix { ($0.term, $0.index) == (newest.term, newest.index) }.map(\.title)
        let isNewest = !directories.contains { ($0.term, $0.index) > (newest.term, newest.index) }
        lines.append(
            "The newest \(isNewest ? "" : "that can be started ")is \(newest.title)"
                + (equals.isEmpty ? "." : ", tied with \(equals.joined(separator: ", ")).") + " Recover from its data directory.")
        lines.append(
            "Run quorate recover --lost on its host: etcd's --force-new-cluster, or a snapshot, may drop the last writes.")
        lines.append(loss(from: newest, present: Set(usable.map(\.member))))
        return lines.joined(separator: "\n")
    }

    /// An acknowledged write was in the logs of a quorum. The newest log has it if the compared logs intersect every quorum.
    /// - Parameter present: the members whose directories are intact. A damaged one may have lost the end of its log.
    private func loss(from newest: LeftDirectory, present: Set<UInt64>) -> String {
        guard !newest.voters.isEmpty else { return "Writes stored only on the lost members are gone." }
        let configurations = [newest.voters.map(\.id)] + newest.pendingVoters
        guard
            let uncovered = configurations.first(where: {
                !RebuildPlan.intersectsEveryQuorum(of: [$0], survives: present.contains)
            })
        else {
            let count = newest.voters.count { present.contains($0.id) }
            return "Nothing that was acknowledged is lost: \(count) of \(newest.voters.count) members were compared."
        }
        let names = uncovered.filter { !present.contains($0) }.map { id in
            newest.voters.first { $0.id == id && !$0.name.isEmpty }?.name ?? MemberIdentity.text(id)
        }
        return "Writes stored only on the lost members are gone, even if acknowledged: \(names.joined(separator: ", "))."
    }
}
