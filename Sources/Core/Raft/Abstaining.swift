import Host

/// Connects ``Abstention`` with elections and replication. Requests for votes serve as the reports, because etcd sends them too.
extension RaftNode {
    public var abstains: Bool { abstention != nil }

    /// The voters that this member has to hear from before it votes without a leader's help.
    public var awaitedVoters: [MemberID] { abstention?.awaited(among: otherFormerVoters) ?? [] }

    /// For a follower that learns only after its start that it has lost its data. It must not have voted since.
    public mutating func abstain(_ doubt: Doubt, now: Instant) {
        becomeFollower(term: term, leader: 0, now)
        abstention = Abstention(doubt, term: term)
    }

    /// An entry that this process has proposed is applied. The leader has put it after all that this member has ever acknowledged.
    public mutating func ownProposalWasApplied() { abstention = nil }

    var logEnd: LogEnd { LogEnd(term: log.lastTerm, index: log.lastIndex) }

    /// It includes this member, whose promotion may be among the lost entries.
    private var formerVoters: JointVoters {
        let listed: [MemberID] = abstention?.listedVoters ?? []
        var voters: JointVoters = listed.isEmpty ? cluster.voters : JointVoters(incoming: MemberSet(listed))
        voters.incoming.insert(id)
        return voters
    }

    private var otherFormerVoters: [MemberID] { formerVoters.all.members.filter { $0 != id } }

    /// The configuration is incomplete while the log is being replayed.
    private var knowsFormerVoters: Bool {
        abstention?.listedVoters.isEmpty == false || !cluster.voters.incoming.isEmpty && !hasUnappliedChange
    }

    mutating func recordReport(in message: Message, _ now: Instant) {
        let end = LogEnd(term: message.logTerm, index: message.index)
        guard otherFormerVoters.contains(message.from) else { return }
        switch message.kind {
        case .vote: abstention?.record(message.from, term: message.term, end: end)
        case .preVote: abstention?.record(message.from, term: message.term - 1, end: end)
        // A voter that has not applied its promotion never campaigns. Its grant shows that it is not ahead of this member.
        case .preVoteResponse where !message.reject && message.term - 1 == term:
            let own: LogEnd = logEnd
            abstention?.record(message.from, term: 0, end: own)
        default: return
        }
        reviewAbstention(now)
    }

    mutating func reviewAbstention(_ now: Instant) {
        guard var evidence = abstention else { return }
        if knowsFormerVoters {
            let hasLostVotes: Bool = evidence.lastTerm == nil
            let highest: Term? = evidence.settle(formerVoters, others: otherFormerVoters, term: term)
            if let highest, hasLostVotes { spendVote(of: highest, now) }
            let hasEnough: Bool = evidence.hasReports(meetingEveryQuorumOf: formerVoters, from: 0)
            if highest == nil, hasEnough, leader == 0, evidence.lastTerm == term, term < .max, !awaitedVoters.isEmpty {
                // The voters adopt this term from the responses to their next requests.
                becomeFollower(term: term + 1, leader: 0, now)
            }
        }
        abstention = evidence.isComplete(logEnd) ? nil : evidence
    }

    /// The member may have voted in that term.
    private mutating func spendVote(of lastTerm: Term, _ now: Instant) {
        if lastTerm > term { becomeFollower(term: lastTerm, leader: 0, now) }
        if vote == 0 { vote = id }
    }

    /// In place of a campaign. Other members that abstain need this one's report, and a request for a pre-vote changes nothing.
    mutating func reportToVoters(_ now: Instant) {
        becomeFollower(term: term, leader: 0, now)
        guard term < .max else { return }
        for member in otherFormerVoters {
            send(Message(kind: .preVote, to: member, term: term + 1, logTerm: log.lastTerm, index: log.lastIndex))
        }
    }

    /// A damaged log may have gone back to entries that the leader had replaced, so its length proves nothing.
    func trustsCommit(of heartbeat: Message) -> Bool {
        !abstains || heartbeat.commit <= max(commit, acknowledged ?? 0) || log.matches(heartbeat.commit, term: heartbeat.term)
    }

    /// Whether a member that abstains may act on a message of its term's leader.
    mutating func mayFollow(_ message: Message, _ now: Instant) throws(RaftError) -> Bool {
        let isHeartbeat: Bool = message.kind == .heartbeat
        if isHeartbeat, !trustsCommit(of: message) { try requestOtherLeader(than: message, now) }
        if isHeartbeat, message.commit > log.lastIndex { return false }
        guard abstention?.lastTerm == nil else { return true }
        guard isHeartbeat, abstention?.confirmLeader(by: message, configuration, now: now) == true else { return false }
        spendVote(of: term, now)
        return true
    }

    /// A leader never sends entries again that this member has acknowledged to it, but its successor does.
    private mutating func requestOtherLeader(than heartbeat: Message, _ now: Instant) throws(RaftError) {
        let successors: [MemberID] = otherFormerVoters.filter { $0 != heartbeat.from }
        let pause = Instant.Span(nanoseconds: 2 * configuration.electionTimeout.nanoseconds)
        let failure: RaftError? =
            heartbeat.commit > log.lastIndex ? .commitOutOfRange(commit: heartbeat.commit, last: log.lastIndex) : nil
        guard let number = try abstention?.nextTransferRequest(every: pause, now: now, failure: failure), !successors.isEmpty
        else { return }
        send(Message(kind: .transferLeader, to: heartbeat.from, from: successors[number % successors.count]))
    }
}
