import Host

/// Limits where in the log a proposal can end up. A fenced proposal is taken only by the leader of `term`, and only while its sender's
/// epoch there is `epoch`. It is never passed on.
public struct ProposalFence: Comparable, Sendable {
    public let term: Term
    /// Zero at the start of each term. A follower asks for the next one when its stream to the leader has broken.
    public let epoch: UInt64

    public init(term: Term, epoch: UInt64 = 0) {
        self.term = term
        self.epoch = epoch
    }

    /// nil for an unfenced proposal. etcd checks the term, and neither sets nor reads a proposal's `index`.
    public init?(of proposal: Message) {
        guard proposal.kind == .proposal, proposal.term != 0 else { return nil }
        self.init(term: proposal.term, epoch: proposal.index)
    }

    public static func < (a: ProposalFence, b: ProposalFence) -> Bool { (a.term, a.epoch) < (b.term, b.epoch) }
}

/// What the transport knows about the process that would receive a fenced proposal.
public struct FenceSupport: Equatable, Sendable {
    /// A stream is up to a process that has announced the fence, or is etcd. Earlier Quorate releases pass every proposal on.
    public var isAvailable: Bool = false
    /// When such a stream last ended, perhaps with proposals in it.
    public var interruptedAt: Instant?

    public init() {}
}

/// One follower's epoch. The leader's heartbeats carry `number` in `logTerm` and `boundary` in `index`, and the follower's responses ask for
/// the next number in `logTerm`. etcd and earlier releases neither set nor read those fields, so with them the epoch stays zero.
struct ProposalEpoch: Equatable, Sendable {
    var number: UInt64 = 0
    /// The leader's last index when the epoch began. No proposal of an earlier epoch follows it in the log.
    var boundary: LogIndex = 0
}

/// Proof that a proposal was lost, so that proposing it again cannot apply it twice.
extension RaftNode {
    /// The fence of what this member appends or forwards now.
    public var fence: ProposalFence { ProposalFence(term: term, epoch: epoch.number) }

    /// A proposal with a lower fence is among the entries up to ``applied``, or will never be committed. nil while a snapshot is installed.
    public var settledFence: ProposalFence? {
        guard installing == nil, let appliedTerm = log.term(at: applied) else { return nil }
        return appliedTerm == term && applied >= epoch.boundary ? fence : ProposalFence(term: appliedTerm)
    }

    /// Fenced proposals may have been lost on the way to a leader that stays. A new epoch settles which ones.
    public mutating func requestNextEpoch() { wantsNextEpoch = role == .follower && leader != 0 }

    /// For a heartbeat response.
    var requestedEpoch: UInt64 { wantsNextEpoch ? epoch.number &+ 1 : 0 }

    mutating func adoptEpoch(of heartbeat: Message) {
        guard heartbeat.logTerm > epoch.number else { return }
        epoch = ProposalEpoch(number: heartbeat.logTerm, boundary: heartbeat.index)
        wantsNextEpoch = false
    }

    mutating func grantEpoch(requestedBy response: Message, at position: Int) {
        guard response.logTerm == peers.progress[position].epoch.number + 1 else { return }
        peers.progress[position].epoch = ProposalEpoch(number: response.logTerm, boundary: log.lastIndex)
        // The follower's proposals are dropped until it knows.
        sendHeartbeats(to: [response.from])
    }

    func admitsFence(of proposal: Message) -> Bool {
        guard let fence = ProposalFence(of: proposal) else { return true }
        guard role == .leader, let position = peers.position(of: proposal.from) else { return false }
        return fence == ProposalFence(term: term, epoch: peers.progress[position].epoch.number)
    }
}
