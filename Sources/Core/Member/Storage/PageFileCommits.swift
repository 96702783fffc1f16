import Host
import MVCC
import PageStore
import Raft
import Records

/// The replicated state after one entry, as a raft snapshot names it. The page file holds everything up to it once it holds `group`.
struct StateAtCommit {
    let group: UInt64
    let index: LogIndex
    let term: Term
    let confState: ConfState
    let membership: MembershipRecord

    var snapshot: Snapshot { Snapshot(index: index, term: term, confState: confState, data: membership.v2Store) }
}

/// What has been applied on its way to the page file: when the next group of changes is due, which one is on its way, and who waits for it.
///
/// Groups are numbered from 1 on by the state machine's store, and one at most is on its way. A leader's snapshot brings another page
/// file and another store, and this value is replaced with them.
struct PageFileCommits {
    /// When the next group is to be handed out, should nobody need it earlier. nil while there is nothing to commit.
    private(set) var due: Instant?
    private var newestGroup: UInt64 = 0
    /// Of the group on its way.
    private var committing: StateAtCommit?
    /// Of the newest group that the file holds exactly, with the pages right after its commit.
    private(set) var newest: (state: StateAtCommit, pages: ReadTransaction)?
    /// 0 before the first commit.
    private(set) var fileSize: Int64 = 0
    private var stalls = CommitStallDetector()
    /// Answers owed once the file holds a group.
    private var waiting: [(group: UInt64, reply: ReplyAddress)] = []
    private var defragmentation = DefragmentationRounds()

    init() {}

    /// The file was replaced by a leader's, whose store counts its groups anew. Whoever waited for the old one waits for the first group.
    init(replacing old: PageFileCommits, due: Instant) {
        self.due = due
        stalls = old.stalls
        stalls.forget()
        waiting = old.waiting.map { (1, $0.reply) }
        defragmentation = old.defragmentation
    }

    /// The group that will hold everything applied so far.
    var nextGroup: UInt64 { newestGroup + 1 }
    var waiterCount: Int { waiting.count + defragmentation.waiting.count }
    /// Since when the group on its way has been; nil while the file is rewritten, which takes as long as it takes.
    var began: Instant? { stalls.began }
    func hangs(electionTimeout: Instant.Span) -> Instant? { stalls.hangs(electionTimeout: electionTimeout) }
    /// Indexes of the states that a follower may be sent next.
    var supplied: [LogIndex] { [committing?.index, newest?.state.index].compactMap(\.self) }

    /// There is something to commit, at `time` at the latest.
    mutating func commit(by time: Instant) { if due == nil { due = time } }
    mutating func advanceCommit(to time: Instant) { due = min(due ?? time, time) }
    mutating func commitNow(_ now: Instant) { due = now }

    mutating func waitForNextGroup(_ reply: ReplyAddress) { waiting.append((nextGroup, reply)) }
    mutating func waitForDefragmentation(_ reply: ReplyAddress) { defragmentation.add(reply) }
    mutating func defragmentInBackground() { defragmentation.runsInBackground = true }
    var isDefragmenting: Bool { defragmentation.runsInBackground || isDefragmentationRequested }
    var isDefragmentationRequested: Bool { !defragmentation.waiting.isEmpty }
    /// The last rounds have gained nothing, so the next one gives readers time to leave.
    var isDefragmentationStuck: Bool { defragmentation.isStuck }

    /// - Parameter needed: the newest group that somebody else waits for; 0 for none.
    func isDue(_ now: Instant, needed: UInt64) -> Bool {
        !waiting.isEmpty || needed > newestGroup || due.map { $0 <= now } ?? false
    }

    /// A group was handed out. Returns the round of defragmentation that follows it, which may take `diskOperations`.
    mutating func began(_ state: StateAtCommit, diskOperations: Int, now: Instant) -> DefragmentationRound? {
        newestGroup = state.group
        committing = state
        due = nil
        if !isDefragmentationRequested { stalls.begins(now) }
        guard isDefragmenting, diskOperations > 0 else { return nil }
        return DefragmentationRound(diskOperations: diskOperations, isRequested: isDefragmentationRequested)
    }

    /// The file holds a group. Returns whom to answer.
    mutating func ended(_ commit: PageCommit, of store: Store, now: Instant) -> [ReplyAddress] {
        stalls.ends(now)
        fileSize = commit.fileSize
        if let state = committing, state.group == commit.group {
            newest = (state, commit.pages)
            committing = nil
        }
        var answered = defragmentation.ended(commit.defragmentation, of: store)
        if !waiting.isEmpty {
            answered += waiting.filter { $0.group <= commit.group }.map(\.reply)
            waiting.removeAll { $0.group <= commit.group }
        }
        return answered
    }
}

/// The page file is rewritten round after round until several in a row have gained nothing: the first of them may only have waited for
/// readers to leave. Rounds during a compaction do not count, because it has yet to free its pages.
private struct DefragmentationRounds {
    private static let idleRoundsAtTheEnd = 3
    /// With their pauses, these outlast ordinary reads but not a client's timeout.
    private static let blockedRoundsAtTheEnd: Int = 16
    /// No client waits for these, so they can outlast slower readers.
    private static let idleRoundsInBackground: Int = 100

    var runsInBackground: Bool = false
    private(set) var waiting: [ReplyAddress] = []
    private var idleRounds = 0
    /// The compact revision at the first idle round. Later compactions are not waited for, since they may follow each other for ever.
    private var awaitedCompaction: Int64?

    var isStuck: Bool { idleRounds >= Self.idleRoundsAtTheEnd }

    mutating func add(_ reply: ReplyAddress) {
        if waiting.isEmpty { idleRounds = 0 }
        waiting.append(reply)
        awaitedCompaction = nil
    }

    /// Returns whom to answer.
    mutating func ended(_ round: PageCommit.Defragmentation, of store: Store) -> [ReplyAddress] {
        switch round {
        case .none: return []
        case .dense where waiting.isEmpty: idleRounds = Self.idleRoundsInBackground
        case .shrank, .dense: idleRounds = 0
        case .idle, .blocked:
            let revision = awaitedCompaction ?? store.compactRevision
            awaitedCompaction = revision
            idleRounds = store.isCompacting(to: revision) ? 0 : idleRounds + 1
        }
        let limit: Int = round == .blocked ? Self.blockedRoundsAtTheEnd : Self.idleRoundsAtTheEnd
        guard idleRounds >= (waiting.isEmpty ? Self.idleRoundsInBackground : limit) else { return [] }
        defer { self = DefragmentationRounds() }
        return waiting
    }
}
