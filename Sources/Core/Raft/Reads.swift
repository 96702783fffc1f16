import Host

/// Linearizable reads without a log entry (Raft thesis, 6.4).
extension RaftNode {
    /// Asks for an index from which on a read is linearizable; the answer comes as a ``ReadState`` with the same context.
    ///
    /// Asked of a follower, the request goes to its leader, and may get lost on the way: ask again, with a new context, when no
    /// answer came in time or the leader changed. All requests of one turn share one round of heartbeats.
    ///
    /// A context must differ from those of all other members, and of this member before its last restart: leaders of etcd 3.5 take
    /// equal ones for one request, and an answer may arrive after a restart.
    ///
    /// - Parameter deadline: Until then a leader whose log is at rest asks no more followers than it needs.
    public mutating func readIndex(_ context: [UInt8], askingAllAt deadline: Instant? = nil) throws(Refusal) {
        guard role != .leader else {
            guard addRead(origin: id, context: context) else { throw .tooManyPendingReads }
            duties.fullRoundDue = quickestSuffice ? deadline : nil
            return
        }
        guard leader != 0 else { throw .noLeader }
        send(Message(kind: .readIndex, to: leader, entries: [Entry(term: 0, index: 0, data: context)]))
    }

    /// Followers that write answer late, so then all are asked.
    private var quickestSuffice: Bool {
        reads.unconfirmed.count == 1 && !duties.quickest.isEmpty
            && duties.quickest.allSatisfy { peers.match(of: $0) == log.lastIndex }
    }

    /// Whether this leader may answer a follower without a round of heartbeats, because the two are a quorum. The answer stands for the heartbeat:
    /// it carries the term, and a follower that has seen a later one drops it.
    private func isQuorum(with follower: MemberID) -> Bool {
        log.term(at: commit) == term && cluster.voters.result { $0 == id || $0 == follower } == .won
    }

    /// A follower's request, or one that reached this member while it no longer leads.
    mutating func takeForwardedRead(_ message: Message) {
        if role == .leader, isQuorum(with: message.from) {
            answerRead(of: message.from, message.entries[0].data, index: commit)
        } else if role == .leader {
            duties.fullRoundDue = nil
            if !addRead(origin: message.from, context: message.entries[0].data) { counters.droppedReads += 1 }
        } else if leader != 0 && leader != message.from {
            var forwarded = message
            forwarded.to = leader
            send(forwarded)
        } else {
            counters.droppedReads += 1
        }
    }

    mutating func takeReadAnswer(_ message: Message) {
        // The term was compared: it comes from this term's leader, known here or forgotten.
        guard role == .follower else { return }
        outbox.readStates.append(ReadState(index: message.index, context: message.entries[0].data))
    }

    /// A new leader knows which entries are committed only after it committed one of its own term, even when it is the only
    /// voter: the commit index it restarted with may be an old one.
    private mutating func addRead(origin: MemberID, context: [UInt8]) -> Bool {
        guard reads.count < configuration.maximumPendingReads else { return false }
        if log.term(at: commit) == term {
            reads.add(origin: origin, context: context, index: commit)
        } else {
            reads.postpone(origin: origin, context: context)
        }
        return true
    }

    /// Starts a round of heartbeats for the reads that came since the last one.
    mutating func startReadRound() {
        guard reads.needsRound else { return }
        reads.startRound()
        if !cluster.voters.isOnly(id) { sendHeartbeats(to: duties.fullRoundDue == nil ? peers.members : duties.quickest) }
        confirmReads()
    }

    /// Answers the reads that a quorum has confirmed.
    mutating func confirmReads() {
        guard role == .leader, !reads.unconfirmed.isEmpty || awaitsReconfirmation else { return }
        let confirmed = cluster.voters.reached { member in
            if member == id { return reads.round }
            return peers.position(of: member).map { peers.progress[$0].acknowledgedReadRound } ?? 0
        }
        if let round = duties.unconfirmedRound, round <= confirmed { duties.unconfirmedRound = nil }
        let requests = reads.confirm(through: confirmed)
        guard !requests.isEmpty else { return }
        if duties.fullRoundDue.take() == nil {
            duties.quickest = zip(peers.members, peers.progress).filter { $1.acknowledgedReadRound >= confirmed }.map(\.0)
        }
        for request in requests { answerRead(of: request.origin, request.context, index: request.index) }
    }

    private mutating func answerRead(of origin: MemberID, _ context: [UInt8], index: LogIndex) {
        guard origin != id else { return outbox.readStates.append(ReadState(index: index, context: context)) }
        send(Message(kind: .readIndexResponse, to: origin, index: index, entries: [Entry(term: 0, index: 0, data: context)]))
    }
}
