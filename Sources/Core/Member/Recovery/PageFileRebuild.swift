import Host
import MVCC
import PageStore
import Raft
import Records
import StateMachine
import StoredCluster
import WAL

/// Makes a page file from an earlier state and the member's own log. See docs/design/checksums.md.
public struct PageFileRebuild {
    public struct Rebuilt {
        public let database: ArrivedDatabase
        /// It agrees with all that is intact in the damaged file. False if nothing could be read there.
        public let isProven: Bool
    }

    private static let changesInCommit: Int = 20_000
    private static let bytesInCommit: Int = 16 << 20

    public let damaged: DamagedPageFile
    /// Where the new file is made. A start removes it.
    public let path: String
    private let log: SoundLog
    private let files: PageFileReplacement
    private let settings: MemberSettings
    private let progress: (LogIndex) -> Void

    /// - Parameter progress: called with the applied index at each commit.
    public init(_ directory: DamagedDirectory, _ settings: MemberSettings, progress: @escaping (LogIndex) -> Void = { _ in }) {
        log = directory.log
        files = directory.files
        damaged = DamagedPageFile(directory.files)
        path = directory.files.directory.snapshotPath + "/tmp-rebuild"
        self.settings = settings
        self.progress = progress
    }

    /// Starts from an intact state of the damaged file itself, or else from an empty store.
    public func fromOwnFiles() throws(RepairProblem) -> Rebuilt {
        for state in damaged.states where state.pages.isProvenIntact {
            if let rebuilt = try? from({ _ = try state.pages.defragment(into: $0, disk: files.disk) }) { return rebuilt }
        }
        return try from { _ in }
    }

    /// Leaves no file behind if it fails.
    /// - Parameter writeBase: stores the state to start from at a path, or nothing for an empty store.
    public func from(_ writeBase: (String) throws -> Void) throws(RepairProblem) -> Rebuilt {
        let evidence: DamagedPageFile.State? = damaged.states.first
        return try replay(onto: writeBase, through: max(log.snapshotIndex, evidence?.index ?? 0), comparingWith: evidence)
    }

    /// For a state that needs no comparison, or that differs on purpose.
    /// - Parameter end: must be committed.
    public func advance(through end: LogIndex, _ writeBase: (String) throws -> Void) throws(RepairProblem) -> ArrivedDatabase {
        try replay(onto: writeBase, through: end, comparingWith: nil).database
    }

    public func discard() { files.discard(path) }

    private func replay(
        onto writeBase: (String) throws -> Void, through end: LogIndex, comparingWith evidence: DamagedPageFile.State?
    )
        throws(RepairProblem) -> Rebuilt
    {
        discard()
        do {
            try writeBase(path)
            let keys = IndexBuilder { _ in progress(0) }
            let committer = PageCommitter(try PageFile.open(disk: files.disk, path: path, options: files.options, visitor: keys))
            defer { committer.file.close() }
            try committer.createBuckets()
            return try replay(on: machine(in: committer.file, keys), committer, through: end, comparingWith: evidence)
        } catch {
            discard()
            throw RepairProblem(reason: "\(error)", isLasting: true)
        }
    }

    private func machine(in file: PageFile, _ keys: IndexBuilder) throws -> StateMachine {
        let membership = try MembershipRecord(storedIn: file.beginRead())
        let opening = StateMachineOpening(disk: files.disk, directory: files.directory, options: files.options)
        let machine: StateMachine = try opening.openMachine(file, settings, membership: membership, keys: keys).machine
        if machine.appliedIndex == 0, machine.store.currentRevision > 1 {
            throw RepairProblem(reason: "it does not record its position in the WAL")
        }
        if machine.appliedIndex > 0, !membership.members.contains(where: { $0.id == log.memberID }) {
            throw RepairProblem(reason: "it does not have this member, \(MemberIdentity.text(log.memberID))")
        }
        return machine
    }

    private func replay(
        on machine: StateMachine, _ committer: PageCommitter, through end: LogIndex,
        comparingWith evidence: DamagedPageFile.State?
    ) throws -> Rebuilt {
        guard machine.appliedIndex <= log.lastIndex else { throw RepairProblem(reason: "it is ahead of the WAL") }
        var isProven: Bool = false
        // Compactions wait until the end, so that the new file has every row of the damaged one.
        var postponed = CompactionBudget(revisions: 0)
        postponed.computesHash = false
        func compareIfDue() throws {
            guard let evidence, evidence.index == machine.appliedIndex else { return }
            try commit(machine, committer, postponed)
            try RowComparison(damaged: evidence.pages, rebuilt: committer.file.beginRead()).requireSameState()
            isProven = true
        }
        try compareIfDue()
        let start = SnapshotMarker(index: machine.appliedIndex, term: machine.appliedTerm)
        try WriteAheadLog.forEachEntry(files.disk, files.directory.walPath, after: start, through: end) { entry in
            try machine.replay(entry, now: Instant(nanoseconds: 0))
            try compareIfDue()
            if machine.store.openChangeCount >= Self.changesInCommit || machine.store.openByteCount >= Self.bytesInCommit {
                try commit(machine, committer, postponed)
            }
        }
        repeat {
            try machine.store.compactionStep(limit: .max)
            var budget = CompactionBudget()
            budget.computesHash = false
            try commit(machine, committer, budget)
        } while machine.store.isCompacting
        return Rebuilt(database: ArrivedDatabase(path: path, index: machine.appliedIndex), isProven: isProven)
    }

    private func commit(_ machine: StateMachine, _ committer: PageCommitter, _ budget: CompactionBudget) throws {
        machine.storeAppliedEntry()
        if let group = machine.store.sealGroup(compacting: budget) { machine.store.committed(try committer.commit(group)) }
        machine.store.reclaim()
        progress(machine.appliedIndex)
    }
}
