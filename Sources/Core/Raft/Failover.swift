import Host

/// A follower's evidence that the process of its leader has exited. It lasts until the leader is heard again, or leader, role or term change.
struct LeaderSuspicion: Equatable, Sendable {
    /// When to request pre-votes next; nil when no attempt is left.
    var nextAttempt: Instant?
    var attemptsLeft: Int
    /// One more attempt was allowed, for a voter with a shorter log that began late.
    var hasExtraAttempt: Bool = false
    /// Granted pre-votes count.
    var isPolling: Bool = false
}

/// Elections that do not wait for the election timeout, because the leader refuses connections.
///
/// A voter with that evidence stops protecting the leader, and requests pre-votes in its turn. It remains a follower of that leader until a
/// quorum grants them, so evidence that only a minority has changes neither a term nor a status. The election itself is an ordinary one.
extension RaftNode {
    private static let earlyAttempts: Int = 3
    private static let staggersPerHeartbeat: Int64 = 5

    /// While true, proposals are refused as if there were no leader.
    public var suspectsLeader: Bool { suspicion != nil }

    /// All connections with `member` have closed, and it refuses new ones. Returns whether this makes the leader a suspect.
    @discardableResult
    public mutating func reportDown(_ member: MemberID, now: Instant) -> Bool {
        guard configuration.preVote, role == .follower, leader != 0, member == leader, suspicion == nil else { return false }
        suspicion = LeaderSuspicion(nextAttempt: now + staggers(rank), attemptsLeft: Self.earlyAttempts)
        // Another voter may have had its evidence a moment earlier.
        for (request, arrival) in exchange(&ignoredPreVotes, with: [])
        where request.term > term && now - arrival < configuration.electionTimeout {
            answerVoteRequest(request, now)
        }
        if configuration.seededBug == .refusalForcesElection { startCampaign(.transfer, now) }
        return true
    }

    /// Keeps the newest request of each voter, to be answered if this member gets evidence too.
    mutating func rememberIgnored(_ request: Message, _ now: Instant) {
        guard request.kind == .preVote, role == .follower, cluster.voters.contains(request.from) else { return }
        ignoredPreVotes.removeAll { $0.request.from == request.from || !cluster.voters.contains($0.request.from) }
        ignoredPreVotes.append((request, now))
    }

    /// Requests pre-votes if it is this voter's turn.
    mutating func pollIfDue(_ now: Instant) {
        guard var state = suspicion, let due = state.nextAttempt, due <= now else { return }
        state.attemptsLeft -= 1
        state.nextAttempt = state.attemptsLeft > 0 ? now + staggers(successors.count) : nil
        state.isPolling = mayCampaign && !isStopping
        suspicion = state
        guard state.isPolling else { return }
        ballot.clear()
        requestPreVotes(now)
    }

    /// Of two voters that poll at once only one may go on, or they would split the vote: the one with the longer log, or else the lower id.
    /// Returns whether to answer a request for a pre-vote.
    mutating func arbitrate(_ request: Message, _ now: Instant) -> Bool {
        guard var state = suspicion, request.term > term else { return true }
        let (theirs, own) = ((request.logTerm, request.index), (log.lastTerm, log.lastIndex))
        if theirs < own {
            // The sender cannot get this vote, and may have had its evidence too late for this member's attempts.
            guard state.nextAttempt == nil, !state.hasExtraAttempt else { return true }
            state.hasExtraAttempt = true
            state.attemptsLeft = 1
            state.nextAttempt = now + staggers(rank)
        } else if theirs == own, id < request.from, state.isPolling, state.nextAttempt != nil {
            return false
        } else {
            // The sender gets a whole round to win.
            state.isPolling = false
            if state.nextAttempt != nil { state.nextAttempt = now + staggers(successors.count + rank) }
        }
        suspicion = state
        return true
    }

    /// The voters other than the leader, in the order of their turns.
    private var successors: [MemberID] { cluster.voters.all.members.filter { $0 != leader } }
    private var rank: Int { successors.count { $0 < id } }

    private func staggers(_ count: Int) -> Instant.Span {
        Instant.Span(nanoseconds: configuration.heartbeatInterval.nanoseconds / Self.staggersPerHeartbeat * Int64(count))
    }
}
