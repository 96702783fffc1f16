import Host

/// What became of a proposal that was not refused.
public enum ProposalOutcome: Equatable, Sendable {
    /// In this leader's log; committed if it stays there.
    case appended(ClosedRange<LogIndex>, term: Term)
    /// On its way to the leader, where it may still get lost or be refused.
    case forwarded(to: MemberID)
}

extension RaftNode {
    /// Proposes entries with these payloads, in order; all of them or none. There must be at least one.
    ///
    /// They reach the log at once and the followers with the next effects: propose many, then take effects.
    ///
    /// - Parameter fenced: a follower forwards them with its ``fence``.
    @discardableResult
    public mutating func propose(_ payloads: [[UInt8]], fenced: Bool = false) throws(Refusal) -> ProposalOutcome {
        precondition(!payloads.isEmpty, "a proposal without entries")
        guard role == .leader else {
            return try forward(payloads.map { Entry(term: 0, index: 0, data: $0) }, fenced: fenced)
        }
        try admitProposal(bytes: payloads.reduce(0) { $0 + $1.count })
        let first = log.lastIndex + 1
        log.reserve(payloads.count)
        for payload in payloads { appendToOwnLog(kind: .normal, data: payload) }
        return .appended(first...log.lastIndex, term: term)
    }

    /// Proposes a change of membership. The leader takes one at a time: the last one must be applied.
    @discardableResult
    public mutating func proposeConfigurationChange(_ change: ConfigurationChange) throws(Refusal) -> ProposalOutcome {
        let (kind, data) = change.encoded()
        guard role == .leader else { return try forward([Entry(term: 0, index: 0, kind: kind, data: data)]) }
        try admitProposal(bytes: data.count)
        try admitChange(change)
        appendToOwnLog(kind: kind, data: data)
        duties.pendingChange = log.lastIndex
        return .appended(log.lastIndex...log.lastIndex, term: term)
    }

    private func admitProposal(bytes: Int) throws(Refusal) {
        guard peers.position(of: id) != nil else { throw .notMember }
        if duties.isTransferring { throw .transferringLeadership(to: duties.transferTarget) }
        if awaitsReconfirmation { throw .noLeader }
        let total = duties.uncommittedBytes + bytes
        guard duties.uncommittedBytes == 0 || bytes == 0 || total <= configuration.maximumUncommittedBytes else {
            throw .tooManyUncommittedBytes
        }
    }

    /// Whether this leader's log may hold a configuration change that is not applied yet.
    public var hasPendingChange: Bool { duties.pendingChange > applied }

    /// With nothing pending the current configuration is the newest in the log, so what fits now fits when it is applied.
    private func admitChange(_ change: ConfigurationChange) throws(Refusal) {
        guard !hasPendingChange else { throw .changePending(index: duties.pendingChange) }
        do {
            _ = try cluster.applying(change)
        } catch {
            throw .invalidChange(error)
        }
    }

    /// Passes entries on to the leader, in messages of bounded size.
    private mutating func forward(_ entries: [Entry], fenced: Bool = false) throws(Refusal) -> ProposalOutcome {
        guard leader != 0, !suspectsLeader else { throw .noLeader }
        guard configuration.forwardsProposals else { throw .notLeader(leader: leader) }
        var start = 0
        while start < entries.count {
            var end = start + 1
            var bytes = entries[start].size
            while end < entries.count, bytes + entries[end].size <= configuration.maximumAppendBytes {
                bytes += entries[end].size
                end += 1
            }
            var message = Message(kind: .proposal, to: leader, entries: Array(entries[start..<end]))
            if fenced {
                message.term = term
                message.index = epoch.number
            }
            send(message)
            start = end
        }
        return .forwarded(to: leader)
    }

    /// Proposals of another member. Nobody is told what becomes of them, so those that cannot be taken now wait a little.
    ///
    /// They cannot go round in circles: whoever passes them on knows of a leader of a later term than the one before did, or they wait.
    mutating func takeForwardedProposal(_ message: Message, _ now: Instant) {
        let end = now + Instant.Span(nanoseconds: 2 * configuration.electionTimeout.nanoseconds)
        // What waits already goes first.
        if held.isEmpty && canPassOnProposals || !admitsFence(of: message) {
            passOn(message)
        } else if !held.add(message, until: end, maximumBytes: configuration.maximumUncommittedBytes) {
            counters.droppedProposals += UInt64(message.entries.count)
        }
    }

    /// Proposals of other members wait, which are in no log yet.
    public var holdsProposals: Bool { !held.isEmpty }

    private var canPassOnProposals: Bool {
        role == .leader ? !duties.isTransferring && !awaitsReconfirmation : leader != 0 && !suspectsLeader
    }

    /// Those that waited, once somebody can take them.
    mutating func releaseHeldProposals() {
        guard !held.isEmpty, canPassOnProposals else { return }
        for message in held.takeAll() { passOn(message) }
    }

    private mutating func passOn(_ message: Message) {
        let entries: [Entry] = message.entries
        guard admitsFence(of: message) else {
            counters.droppedProposals += UInt64(entries.count)
            return
        }
        guard role == .leader else {
            if (try? forward(entries)) == nil { counters.droppedProposals += UInt64(entries.count) }
            return
        }
        for entry in entries {
            do {
                try takeForwarded(entry)
            } catch {
                counters.droppedProposals += 1
            }
        }
    }

    private mutating func takeForwarded(_ entry: Entry) throws(Refusal) {
        try admitProposal(bytes: entry.data.count)
        if entry.kind != .normal {
            guard let change = try? ConfigurationChange(decoding: entry.kind, entry.data) else {
                counters.malformed += 1
                return
            }
            try admitChange(change)
            duties.pendingChange = log.lastIndex + 1
        }
        appendToOwnLog(kind: entry.kind, data: entry.data)
    }
}
