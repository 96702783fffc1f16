import Host

/// Deliberate bugs, each of which the checkers must find. Most are injected in the simulator's disks, clients, watchers and network.
package enum SeededBug: String, CaseIterable, Sendable {
    /// Every other sync of the log is skipped, so answers leave before what they vouch for is durable.
    case acknowledgeBeforeSync = "acknowledge-before-sync"
    /// A vote leaves before the term and the vote are durable.
    case earlyVote = "early-vote"
    /// A start knows the term, and not for whom the member voted in it. Made inside `Member`.
    case forgottenVote = "forgotten-vote"
    /// A leader counts itself towards commit before its own sync.
    case leaderCountsItselfEarly = "leader-counts-itself-early"
    /// A follower acknowledges entries before its sync.
    case earlyAppendResponse = "early-append-response"
    /// A leader commits an entry of an older term because a majority holds it (Raft paper, figure 8). Made inside `Raft`.
    case oldTermCommit = "old-term-commit"
    /// A follower whose connection to the leader is refused campaigns as if leadership were transferred to it. Made inside `Raft`.
    case refusalForcesElection = "refusal-forces-election"
    /// The applied index is committed to the page file before the data (etcd 3.5.0 to 3.5.2, #13766).
    case indexBeforeData = "index-before-data"
    /// The page file's pages are not synced before the meta page that names them.
    case metaBeforePages = "meta-before-pages"
    /// A raft snapshot's file is not synced before its marker is in the log.
    case unsyncedSnapshot = "unsynced-snapshot"
    /// The database received with a snapshot is not synced before it is acknowledged.
    case unsyncedDatabase = "unsynced-database"
    /// A start believes what it reads of the log's end and of the newest meta page, though a sync may have failed over them.
    case failedSyncForgotten = "failed-sync-forgotten"
    /// Whoever believes to lead answers reads without asking the others.
    case staleRead = "stale-read"
    /// A read is answered from the state before the one its index was confirmed for (etcd #20418).
    case viewBeforeIndex = "view-before-index"
    /// A watch that was compacted goes on at the compact revision as if nothing had happened.
    case lostWatchEvents = "lost-watch-events"
    /// A resumed watch starts at the last revision it saw, not the one after (etcd #17247).
    case repeatedWatchEvents = "repeated-watch-events"
    /// A progress notification tells the store's revision, whatever is still to be told (etcd #15220).
    case earlyProgress = "early-progress"
    /// A leader that was deposed revokes what had ended by its own, old knowledge (etcd #15247).
    case oldLeaderRevokes = "old-leader-revokes"
    /// A new leader gives every lease its whole time, whatever was written down. Made inside `Member`.
    case checkpointsLost = "remaining-times-lost"
    /// A leader asks the others once what they are, and not again over new connections, so that it writes nothing down any more.
    case implementationsAskedOnce = "kinds-asked-once"
    /// A POST to `/raft` counts as idempotent, so a forwarded proposal is resent when a kept-alive connection closes.
    case repeatedProposal = "repeated-proposal"
    /// Every peer is believed to obey the fence, so a write that an earlier release has passed on is resent.
    case fenceAssumed = "fence-assumed"
    /// Clients are admitted as soon as the data directory is open.
    case servedBeforeReplay = "served-before-replay"
    /// Request ids start over with every start.
    case repeatedRequestIDs = "repeated-request-ids"
    /// A member takes any damage to the end of its WAL for an interrupted write, as etcd does. Made inside `Member`.
    case trustedLogEnd = "trusted-log-end"
    /// A member that has lost its disk comes back under its old ID, and votes at once.
    case emptyComeback = "empty-comeback"
    /// A proxy sends a write again whose connection broke.
    case proxyRepeatsWrites = "proxy-repeats-writes"
    /// A proxy's watches go on one revision late at another member.
    case proxyResumesLate = "proxy-resumes-late"
    /// Keep-alives that were not answered are not asked again of the next member.
    case proxyForgetsKeepAlives = "proxy-forgets-keep-alives"
    /// Retries go on when their budget is used up.
    case proxyIgnoresBudget = "proxy-ignores-budget"
    /// Streams and requests stay at an endpoint that has to be left.
    case proxyStaysAtHung = "proxy-stays-at-hung"
    /// A call whose endpoint is left is not made again elsewhere.
    case proxyLosesCalls = "proxy-loses-calls"
    /// Endpoints of another cluster are chosen like those of its own.
    case proxyTakesForeign = "proxy-takes-foreign"
    /// A new connection is used without a check of its cluster.
    case proxyTrustsAddresses = "proxy-trusts-addresses"
    /// A waiting lock call is repeated although the members delete the key of every cancelled call, as etcd does.
    case proxyRepeatsLocks = "proxy-repeats-locks"

    /// What a member says of resumed watches is passed on although it cannot be so.
    case proxyBelievesWatches = "proxy-believes-watches"
    /// Whoever answers probes is taken for well, whatever becomes of requests.
    case proxyBelievesProbes = "proxy-believes-probes"
    /// A proxy sends no linearizable reads, and so stays with a member that completes nothing.
    case proxySendsNoReads = "proxy-sends-no-reads"
    /// A watcher joins a shared watch that has passed events which the watcher has not received.
    case proxySharesTooEarly = "proxy-shares-too-early"
    /// Watches are shared between clients with different credentials (etcd #22065).
    case proxySharesAcrossUsers = "proxy-shares-across-users"

    /// Whoever was checked by users and roles as they were is taken to be checked by those of now.
    case oldAuthRevision = "users-old-revision"
    /// Only the outermost transaction's keys are looked at; what is nested goes through as root's.
    case nestedUnchecked = "users-nested-unchecked"
    /// A token is good at every member at once, whether it has applied the login or not.
    case tokenTooEarly = "users-token-too-early"

    /// nil unless shipped code has a switch for it.
    var shippedSwitch: BugSwitch? {
        switch self {
        case .forgottenVote: .forgottenVote
        case .trustedLogEnd: .trustedLogEnd
        case .oldTermCommit: .oldTermCommit
        case .refusalForcesElection: .refusalForcesElection
        case .checkpointsLost: .checkpointsLost
        case .proxySharesTooEarly: .proxySharesTooEarly
        case .proxySharesAcrossUsers: .proxySharesAcrossUsers
        default: nil
        }
    }

    /// Needs users in the run.
    package var isOfUsers: Bool { rawValue.hasPrefix("users-") }
    /// Needs a proxy in the run.
    package var isOfProxies: Bool { rawValue.hasPrefix("proxy-") }
}
