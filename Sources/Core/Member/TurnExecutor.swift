import MVCC
import Records
import StateMachine
import WAL

/// Carries out what a member's turns ask for: the threads and sockets of a daemon, or the events of a simulator. Nothing here waits for
/// the page file or for other members.
public protocol TurnExecutor {
    /// What ends the work in the middle, as a power failure does in a simulator.
    associatedtype Failure: Error

    func note(_ tokens: [TokenEvent])
    /// Makes a state visible, and then sends the answers that may tell of it. There is no state where nothing changed.
    func publish(_ published: Published?, _ answers: [(ReplyAddress, MemberAnswer)]) throws(Failure)
    /// Commits a group to the page file, and may rewrite the file then. To be reported in a later inbox, as a commit of the same group.
    func commit(_ group: CommitGroup) throws(Failure)
    /// To be run away from the member thread, for it takes the disk a while, and reported in a later inbox.
    func prepare(_ segment: SegmentPreparation) throws(Failure)
    /// To be run to its end as background work, and reported.
    func run(_ scrub: Scrub)
    /// To be carried out after every commit handed out before, and reported in a later inbox.
    func install(_ snapshot: SnapshotInstallation) throws(Failure)
    /// A ``PeerReport`` is to tell what becomes of it.
    func send(_ snapshot: OutgoingSnapshot) throws(Failure)
    /// Who belongs to the cluster, after every turn that published a state.
    func update(_ membership: MembershipRecord)
    func perform(_ call: MembershipCall)
    /// Asks the other members for their versions, and reports them under this number.
    func askVersions(_ question: UInt64)
    /// Queries members for their digests, and reports each response.
    func queryDigests(_ query: DigestQuery)
    /// Fetches another member's database, stores it with ``PageFileReplacement/receive(number:next:)``, and reports it.
    func fetch(_ request: DatabaseRequest)
    func note(_ event: MemberEvent)
}

extension TurnOutput {
    /// Carries everything out in the one order that is right: tokens before the answers that tell clients of them, the state before answers, and
    /// commits before the installation that replaces their file.
    public func carryOut<Executor: TurnExecutor>(by executor: Executor) throws(Executor.Failure) {
        if !tokens.isEmpty { executor.note(tokens) }
        try executor.publish(published, answers)
        if let commit { try executor.commit(commit) }
        if let segmentPreparation { try executor.prepare(segmentPreparation) }
        if let scrub { executor.run(scrub) }
        if let installation { try executor.install(installation) }
        for snapshot in snapshots { try executor.send(snapshot) }
        if let published { executor.update(published.status.membership) }
        for call in calls { executor.perform(call) }
        if let versionQuestion { executor.askVersions(versionQuestion) }
        for query in digestQueries { executor.queryDigests(query) }
        if let databaseRequest { executor.fetch(databaseRequest) }
        for event in events { executor.note(event) }
    }
}
