import Bytes
import EtcdAPI
import Host
import MVCC
import MemberControl
import Raft
import Records
import StateMachine

/// Where an answer goes: an event loop and the number it knows the request by.
public struct ReplyAddress: Hashable, Sendable {
    public let loop: Int
    public let request: UInt64

    public init(loop: Int, request: UInt64) {
        self.loop = loop
        self.request = request
    }
}

/// What clients' requests become on their way to the member thread.
public enum MemberCommand: Sendable {
    /// An encoded InternalRaftRequest with the id `id`. `afterCompaction`: answer when the compaction has removed everything.
    case propose(payload: [UInt8], id: UInt64, afterCompaction: Bool)
    /// The clients of these proposals have gone. Those that are still queued, or lost, are refused.
    case withdraw(Set<UInt64>)
    /// The clients of these proposals still wait after ``MemberAnswer/lost(_:)``.
    case resend([UInt64])
    /// Does nothing. The answer shows that the member takes requests.
    case ping
    case renewLease(Int64)
    case leaseTimeToLive(Int64, keys: Bool)
    case listLeases
    /// Answered by ``MemberAnswer/done`` if this member has the lease.
    case findLease(Int64)
    /// Answered by ``MemberAnswer/done`` if the user may do so with all keys of these leases.
    case mayAccess(AuthenticationTable.Access, keysOfLeases: [Int64], user: ByteText, authRevision: UInt64)
    /// A follower that needs the leader's report to check the change, and has none, refuses with `notLeader`.
    case changeMembership(MembershipRequest, leaderReport: ClusterHealth? = nil)
    /// Answered by the leader only.
    case clusterHealth
    /// This member is shutting down, and no longer counts as healthy.
    case announceStop
    /// A learner's request for its own promotion. Answered by the leader only.
    case autoPromote(MemberID, allowsTwoVoters: Bool)
    /// Answered by the leader only; ``MemberAnswer/done`` is the permit.
    case requestRestartPermit(for: MemberID)
    /// Restarts this member as soon as that is safe. Answered at once.
    case restart
    case cancelRestart
    case learnZones([MemberID: String])
    /// Sets ``MemberStatus/isDraining`` for a while. Answered when the pending writes have finished.
    case drain
    /// Removes the member with this name, or ID in hexadecimal.
    case leave(String)
    /// Takes the request's next step. A follower does so only with the leader's report.
    indirect case seat(SeatRequest, leaderReport: ClusterHealth? = nil)
    /// Answered by ``MemberAnswer/done`` if this member would clear a NOSPACE alarm of its own now.
    case headroom
    /// Answered with this member's own report. A quorum confirms it first if the two may conflict.
    indirect case history(HistoryReport)
    /// Answered with this member's report, which a quorum confirms first if there is one.
    case confirmHistory
    case moveLeader(to: MemberID)
    /// A voter asks the leader to transfer leadership to it. Answered when it leads.
    case takeLeadership
    /// Before a stop: answered when this member leads no longer, or nobody could take over.
    case handOverLeadership
    /// Answered once a read at the newest published view is linearizable.
    case readIndex
    /// Answered once everything applied so far is in the page file.
    case commitPages
    case defragment
    /// Deferred while this member defragments, or is about to.
    case defragmentationTurn
    /// Gives this member the data of another one, named or found by a comparison; `token` lets it in there. Answered when it is over.
    case repair(from: String?, token: String)
}

/// What decides a proposal's turn while others wait too.
public struct ProposalOrigin: Sendable {
    /// Equal for all proposals of one client.
    public var client: Int
    /// Work that it causes beyond its size, in bytes.
    public var extraCost: Int
    /// What it may add to the page file: see ``Quota``.
    public var quotaCost: Int = 0
    /// It goes before the ordinary proposals of all clients.
    public var isUrgent = false
    /// It is a client's request. A member's own decision may be stale by the time it is known to be lost.
    public var isResendable: Bool = false
    /// If it fails and may still be applied, ``MemberAnswer/inDoubt(_:)`` precedes its answer.
    public var awaitsOutcome: Bool = false
    /// If it is applied later than this, ``MemberAnswer/times(_:)`` precedes its answer.
    public var timedAfter: Instant?

    public init(client: Int = 0, extraCost: Int = 0) {
        self.client = client
        self.extraCost = extraCost
    }
}

/// Where a proposal's time went.
public struct ProposalTimes: Sendable {
    /// When it left the queue and was handed to Raft.
    public let proposed: Instant
    /// How long this member synced its WAL between the two instants.
    public let syncing: Instant.Span
    /// When the application of its batch began.
    public let committed: Instant
}

public struct ClientRequest: Sendable {
    public let command: MemberCommand
    public let reply: ReplyAddress
    public let origin: ProposalOrigin

    public init(_ command: MemberCommand, reply: ReplyAddress, origin: ProposalOrigin = ProposalOrigin()) {
        self.command = command
        self.reply = reply
        self.origin = origin
    }
}

public enum MemberAnswer: Sendable {
    case applied(ApplyReply)
    /// Not final: the answer follows.
    case times(ProposalTimes)
    /// Not final: the proposal with this ID will never be applied, unless ``MemberCommand/resend(_:)`` follows.
    case lost(UInt64)
    /// Not final: the proposal has failed for its client, but may still be applied.
    case inDoubt(EtcdError)
    case leaseRenewed(ttl: Int64)
    case leaseTimes(remaining: Int64, granted: Int64, keys: [[UInt8]])
    case leases([Int64])
    case members([MemberRecord])
    case clusterHealth(ClusterHealth)
    case done
    /// The request may succeed later.
    case deferred(Obstacle)
    case notDefragmented(DefragmentationObstacle)
    case leaveEnded(LeaveOutcome)
    case seat(SeatResponse)
    indirect case history(HistoryReport)
    case repairEnded(RepairEnd)
    case refused(EtcdError)
}
