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

    init() {}

    /// The file was replaced by a leader's, whose store counts its groups anew. Whoever waited for the old one waits for the first group.
    init(replacing old: PageFileCommits, due: Instant) {
        self.due = due
        stalls = old.stalls
        stalls.forget()
        waiting = old.waiting.map { (1, $0.reply) }
    }

    /// The group that will hold everything applied so far.
    var nextGroup: UInt64 { newestGroup + 1 }
    var waiterCount: Int { waiting.count }
    /// Since when the group on its way has been; nil while the file is rewritten, which takes as long as it takes.
    var began: Instant? { stalls.began }
    func hangs(electionTimeout: Instant.Span) -> Instant? { stalls.hangs(electionTimeout: electionTimeout) }
    mutating func discount(_ stall: Instant.Span, now: Instant) { stalls.discount(stall, now: now) }
    /// Indexes of the states that a follower may be sent next.
    var supplied: [LogIndex] { [committing?.index, newest?.state.index].compactMap(\.self) }

    /// There is something to commit, at `time` at the latest.
    mutating func commit(by time: Instant) { if due == nil { due = time } }
    mutating func advanceCommit(to time: Instant) { due = min(due ?? time, time) }
    mutating func commitNow(_ now: Instant) { due = now }

    mutating func waitForNextGroup(_ reply: ReplyAddress) { waiting.append((nextGroup, reply)) }

    /// - Parameter needed: the newest group that somebody else waits for; 0 for none.
    func isDue(_ now: Instant, needed: UInt64) -> Bool {
        !waiting.isEmpty || needed > newestGroup || due.map { $0 <= now } ?? false
    }

    /// A group was handed out.
    mutating func began(_ state: StateAtCommit, extraChanges: Int, mayTakeLong: Bool, now: Instant) {
        newestGroup = state.group
        committing = state
        due = nil
        if !mayTakeLong { stalls.begins(now, extraChanges: extraChanges) }
    }

    /// The file holds a group. Returns whom to answer.
    mutating func ended(_ commit: PageCommit, now: Instant) -> [ReplyAddress] {
        stalls.ends(now)
        fileSize = commit.fileSize
        if let state = committing, state.group == commit.group {
            newest = (state, commit.pages)
            committing = nil
        }
        defer { waiting.removeAll { $0.group <= commit.group } }
        return waiting.filter { $0.group <= commit.group }.map(\.reply)
    }
}
