import Host

/// Proposals that have timed out and may still be applied, for callers that would have to undo them. See ``ProposalOrigin/awaitsOutcome``.
///
/// Each stays charged to its client until it is answered, which bounds them.
struct DoubtfulProposals {
    /// Counted only while there is a leader. By then the stream that carried the proposal has delivered it or is closed.
    private static let patience: Instant.Span = .seconds(30)

    private var proposals: [UInt64: (reply: ReplyAddress, since: Instant)] = [:]
    private var lastWithoutLeader = Instant(nanoseconds: 0)

    func contains(_ id: UInt64) -> Bool { !proposals.isEmpty && proposals[id] != nil }

    mutating func add(_ id: UInt64, _ reply: ReplyAddress, now: Instant) { proposals[id] = (reply, now) }

    mutating func take(_ id: UInt64) -> ReplyAddress? { proposals.isEmpty ? nil : proposals.removeValue(forKey: id)?.reply }

    /// To be called about once a second. Returns those that are given up.
    mutating func expire(hasLeader: Bool, now: Instant) -> [ReplyAddress] {
        if !hasLeader { lastWithoutLeader = now }
        let expired: [UInt64] = proposals.filter { now - max($0.value.since, lastWithoutLeader) > Self.patience }.keys.sorted()
        return expired.compactMap { take($0) }
    }
}
