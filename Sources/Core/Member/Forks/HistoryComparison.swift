import Host

/// What three reports in a row prove: this member's, the peer's, and this member's again. A confirmed report that lacks a change from an
/// earlier one cannot belong to the same log.
struct HistoryComparison {
    /// A first member that replays its log lists only itself for a while, so such a list is reported only when it stays.
    private static let longestReplay: Instant.Span = .seconds(15)

    let before: HistoryReport
    let other: HistoryReport
    let after: HistoryReport

    private var isComplete: Bool { other.removed != nil }
    private var mayHaveLostChange: Bool { !after.isEndedByRemoval(other) && after.mayHaveLostChange(of: other) }
    private var otherMayHaveLostChange: Bool { !after.isEndedByRemoval(other) && other.mayHaveLostChange(of: before) }

    /// With other voters, the leader must be the same throughout. Then the peer's cannot have been its predecessor.
    private var hasLostChange: Bool {
        mayHaveLostChange && after.isConfirmed && (after.isOnlyVoter || isComplete && after.hasSameLeader(as: before))
    }

    /// Whether this member has to yield, provided that a quorum confirms the other side's leader.
    var mayYield: Bool { hasLostChange && other.contains(after) && !after.isContradicted }

    /// - Parameter lasting: for how long the peer has been blocked.
    func finding(after previous: PeerHistory.Finding, lasting: Instant.Span) -> PeerHistory.Finding {
        if other.isContradicted { return .forked(Fork(after, other)) }
        // It keeps sending its report, so that the others show it.
        if after.isContradicted { return .suspect }
        let isOtherConfirmed: Bool = isComplete ? other.isConfirmed : lasting >= Self.longestReplay
        if hasLostChange || otherMayHaveLostChange && isOtherConfirmed { return .forked(Fork(after, other)) }
        guard !other.hasSameLeader(as: after), !other.members.isEmpty, !after.isEndedByRemoval(other) else { return .same }
        // A fork outlasts an election on either side.
        if case .forked = previous, other.lacksChange(of: after) || after.lacksChange(of: other) { return previous }
        if mayHaveLostChange && after.isOnlyVoter || otherMayHaveLostChange && other.isOnlyVoter { return .suspect }
        // A peer that lags may yet be elected by others that went back in time with it.
        if other.lacksChange(of: before) { return .lagging(mayLead: other.hasPendingChange) }
        return mayHaveLostChange ? .inconclusive : .same
    }
}
