import CommandLine
import Configuration
import DataFiles
import EtcdAPI
import Host
import LinuxHost
import Member
import Raft
import Records

/// What `quorate check` finds out about a data directory: what it holds, who could open it, and what a start would refuse.
///
/// Nothing is written: the start is rehearsed with the code of a real one, on a disk that keeps all changes in memory.
public struct DirectoryCheck: Sendable {
    /// Whether a release could open the directory.
    public struct Verdict: Equatable, Sendable {
        public let release: String
        /// Empty where it could.
        public var reasons: [String] = []
    }

    public let directory: DataDirectory
    /// There is no log: a member that starts here is a new one.
    public let isNew: Bool
    public var pageFile: PageFileFacts?
    public var log: LogFacts?
    /// As of the last entry known to be committed.
    public var membership = MembershipRecord()
    public var confState = ConfState()
    /// Why `quorate member` would not start, or would serve nobody.
    public var refusals: [String] = []
    /// What to do if a refusal is caused by damaged data.
    public private(set) var advice: String?
    public var notes: [String] = []
    private var hasDamagedLog: Bool = false
    /// etcd would start, but neither restore the end of the log nor abstain.
    private var mayLoseWritesWithEtcd: Bool = false

    /// As what `quorate member` is to be started.
    private let version: CompatibilityVersion

    public init(
        _ directory: DataDirectory, on disk: any Disk, startedAs version: CompatibilityVersion = .automatic
    ) throws(CommandFailure) {
        self.directory = directory
        self.version = version
        let hasPageFile: Bool
        do throws(DiskError) {
            hasPageFile = try disk.exists(directory.pageFilePath)
            let files = try disk.exists(directory.walPath) ? disk.list(directory.walPath) : []
            isNew = !files.contains { $0.hasSuffix(".wal") }
        } catch {
            throw CommandFailure("\(error)")
        }
        guard hasPageFile || !isNew else { throw CommandFailure("\(directory.path) contains no member data") }
        if hasPageFile { readPageFile(disk) }
        guard !isNew else {
            if let applied = pageFile?.appliedIndex, applied > 0 {
                refusals.append(
                    "\(directory.pageFilePath) has entries up to \(applied), but there is no WAL in \(directory.walPath)")
                advice = RecoveryAdvice(directory).forMissingLog
            }
            return
        }
        do throws(CommandFailure) { log = try LogFacts(directory, on: RehearsalDisk(on: disk)) } catch {
            if pageFile != nil { log = logAfterStart(disk) }
            hasDamagedLog = true
            if log != nil {
                notes.append("startup does not need the damaged part of the WAL: \(error)")
            } else {
                refusals.append(error.description)
                if !isInUse { advice = RecoveryAdvice(directory).forLog }
            }
        }
        notes += log?.notes ?? []
        for index in log?.entries.namesTooLong ?? [] {
            notes.append("entry \(index) adds a user or role whose name is too long to be stored: Quorate skips it")
        }
        if hasPageFile {
            rehearse(disk)
        } else {
            refusals.append("\(directory.pageFilePath) is missing, but a WAL exists")
            advice = advice ?? RecoveryAdvice(directory).forPageFile(on: RehearsalDisk(on: disk))
        }
        if membership.members.isEmpty == false, let id = log?.memberID, membership.removed.contains(id) {
            refusals.append("this member was removed from the cluster")
        }
    }

    /// Somebody has the directory open; nothing can be said of it then.
    public var isInUse = false

    private mutating func readPageFile(_ disk: any Disk) {
        do throws(CommandFailure) {
            let facts = try PageFileFacts(directory.pageFilePath, on: disk)
            pageFile = facts
            if !facts.unknownBuckets.isEmpty {
                notes.append("buckets unknown to etcd 3.4 to 3.7: \(facts.unknownBuckets.joined(separator: ", "))")
            }
        } catch {
            isInUse = error.exitCode == CommandFailure.inUse
            if !isInUse { advice = RecoveryAdvice(directory).forPageFile(on: RehearsalDisk(on: disk)) }
            refusals.append(error.description)
        }
    }

    // MARK: the start

    /// Opens the directory as a start would, and keeps all changes in memory.
    public static func dryRun(_ directory: DataDirectory, on disk: any Disk, startedAs version: CompatibilityVersion = .automatic)
        -> MemberOpening
    {
        var settings = MemberSettings(memberID: 0, clusterID: 0, name: "", clientURLs: [], seed: 1)
        settings.followsDirectory = version == .automatic
        if let release = try? ClusterVersion(parsing: version.etcdVersion) { settings.behavesAs = release }
        // The directory does not record `--max-learners`, and a refused learner would hide the voter that it became.
        settings.learnerLimit = .max
        settings.passwordHash = { _ in [] }
        var opening = MemberOpening(
            settings: settings, disk: RehearsalDisk(on: disk), directory: directory, initialMembers: [], salt: 0)
        opening.pageFileOptions.isReadOnly = true
        return opening
    }

    /// Of the new log that a start writes from the intact records; nil if it cannot.
    private func logAfterStart(_ disk: any Disk) -> LogFacts? {
        var opening: MemberOpening = Self.dryRun(directory, on: disk, startedAs: version)
        opening.readsWholeLog = true
        do { _ = try opening.open() } catch { return nil }
        return try? LogFacts(directory, on: opening.disk)
    }

    private mutating func rehearse(_ disk: any Disk) {
        guard pageFile != nil, log != nil else { return }
        do throws(MemberFailure) {
            let opened = try Self.dryRun(directory, on: disk, startedAs: version).open()
            for notice in opened.notices { note(notice) }
            if opened.abstention != nil {
                notes.append("the member may have lost records, and will not vote until it has caught up")
            }
            if opened.abstention != nil && opened.storedMembers.count != 1 || opened.isContradicted {
                mayLoseWritesWithEtcd = true
            }
            if opened.isContradicted {
                notes.append("the member keeps acknowledged writes that its cluster has lost; see runbook/lost-writes.md")
            }
            let start = Instant(nanoseconds: 0)
            let member = try Member(opened, now: start)
            let output = try member.turn(Inbox(), now: start)
            confState = member.confState
            membership = output.published?.status.membership ?? membership
        } catch {
            if case .locked = error { isInUse = true }
            refusals.append("\(error)")
            advice = RecoveryAdvice(directory).advice(after: error, on: RehearsalDisk(on: disk))
        }
    }

    private mutating func note(_ notice: OpenedMember.Notice) {
        switch notice {
        case .adoptedDatabase(let index):
            notes.append("startup will use the database received with the snapshot at index \(index)")
        case .logEndLost(let last, let applied):
            notes.append(
                "the WAL ends at index \(last); startup will continue from the page file, which has applied up to \(applied), "
                    + "and raise the revision")
        case .logRepaired(let damage):
            mayLoseWritesWithEtcd = true
            notes.append("startup will restore the records at offset \(damage.offset) of \(damage.path) from their second copy")
        case .created, .restarted, .tornTail, .brokenSnapshot, .logRewritten, .badBlocksCleared: break
        }
    }

    // MARK: versions

    /// What the cluster last agreed on, nil where nobody has said so yet.
    public var clusterVersion: ClusterVersion? {
        if let version = membership.clusterVersion { return version }
        return [pageFile?.clusterVersion, log?.clusterVersion].compactMap(\.self).lazy
            .compactMap { try? ClusterVersion(parsing: $0) }.first
    }

    /// By cluster version, storage version and what the log holds after its newest snapshot. Sources: `MustDetectDowngrade`,
    /// `schema.Validate`, `AssertNoV2StoreContent`, and how each release reads entries.
    public var verdicts: [Verdict] {
        (ClusterVersion.lowest.minor...ClusterVersion.newest.minor).map { minor in
            var verdict = Verdict(release: "3.\(minor)")
            verdict.reasons = refusalsOfEtcd(minor)
            return verdict
        }
    }

    private func refusalsOfEtcd(_ minor: Int) -> [String] {
        if isInUse { return ["another process has the directory open"] }
        guard pageFile != nil, !hasDamagedLog else { return ["the directory is corrupt"] }
        var reasons: [String] =
            mayLoseWritesWithEtcd ? ["acknowledged writes could be lost: run Quorate until it is healthy"] : []
        let release = ClusterVersion(3, minor)
        if let cluster = clusterVersion {
            if cluster > ClusterVersion(3, minor, 99), pageFile?.downgradeTarget.map({ $0 != release.description }) ?? true {
                reasons.append("the cluster version is \(cluster)")
            }
            if cluster >= ClusterVersion(3, 0, 1), cluster < ClusterVersion(3, minor - 1) {
                reasons.append("the cluster version is \(cluster), and etcd is upgraded one release at a time")
            }
        }
        if let text = pageFile?.storageVersion, let storage = try? ClusterVersion(parsing: text),
            storage > ClusterVersion(3, minor, 99), minor >= 6
        {
            reasons.append("the storage version is \(text)")
        }
        if minor == 4, let count = log?.entries.since35, count > 0 {
            reasons.append("\(count) entries after the newest snapshot are requests that 3.4 does not support")
        }
        if minor >= 6, let log, log.v2Keys + log.entries.userV2 > 0 {
            reasons.append("users have stored keys through the v2 API")
        }
        if minor >= 7, let count = log?.entries.bareV2, count > 0 {
            reasons.append("\(count) entries after the newest snapshot are v2 API requests")
        }
        if let fields = log?.entries.unknownFields, !fields.isEmpty {
            reasons.append("entries contain unknown request types: fields \(fields.map(String.init).joined(separator: ", "))")
        }
        // What the page file holds is not applied again.
        for index in log?.entries.namesTooLong ?? [] where index > pageFile?.appliedIndex ?? 0 {
            reasons.append(
                "entry \(index) adds a user or role whose name is too long to be stored, which crashes etcd at every start")
        }
        return reasons
    }

    public var isJoint: Bool { !confState.votersOutgoing.isEmpty || log?.confState.votersOutgoing.isEmpty == false }
}

extension DirectoryCheck {
    /// The start that it rehearses needs the stack of the thread that starts members.
    public static func onThreadOfItsOwn(
        _ directory: DataDirectory, startedAs version: CompatibilityVersion
    ) throws(CommandFailure) -> DirectoryCheck {
        try DaemonThread.run("check", stack: stackForLog) {
            Result { () throws(CommandFailure) in try DirectoryCheck(directory, on: LinuxDisk(), startedAs: version) }
        }.get()
    }
}
