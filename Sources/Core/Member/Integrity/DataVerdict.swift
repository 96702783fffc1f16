import Raft

/// What a round of digests shows about one member's data.
public enum DataVerdict: Equatable, Sendable {
    /// A majority holds the same.
    case verified
    /// A majority holds other data. `isRepairable`: that majority agrees on keys, leases and users.
    case damaged(isRepairable: Bool)
    /// All members responded, with three or more independent votes, and no majority holds the same.
    case noMajority
    /// As many votes are against this member's data as for it, and no further member has decided yet.
    case disputed
    /// Too few members could be compared, and none outweighs this one.
    case unconfirmed
}

extension DigestRound {
    /// nil while responses that are still to come could change it.
    func verdict(on member: MemberID) -> DataVerdict? {
        guard digests[member] != nil else { return isComplete ? .unconfirmed : nil }
        let vote = vote()
        let majority = vote.majority
        if majority.contains(member) { return .verified }
        let opponents = differing(from: member)
        if repairSources.contains(where: opponents.contains) { return .damaged(isRepairable: true) }
        guard isComplete else { return nil }
        if majority.contains(where: opponents.contains) { return .damaged(isRepairable: false) }
        guard opponents.contains(where: { vote.votes(for: $0) >= vote.votes(for: member) }) else { return .unconfirmed }
        guard isConclusive, vote.total > 2 else { return .disputed }
        // Bugs of etcd have left clusters in which only leases or users differ everywhere. Those have to keep starting.
        return self.vote { $0.matchesKeys(of: $1) }.majority.contains(member) ? .verified : .noMajority
    }

    /// The members whose data is known to differ from that of `member`, in ascending order.
    func differing(from member: MemberID) -> [MemberID] {
        let digests = digests
        guard let own = digests[member] else { return [] }
        return digests.filter { own.matches($0.value) == false }.keys.sorted()
    }

    /// A reachable member could not be compared only because of timing, so the next round may do better.
    func isWorthRepeating(for member: MemberID) -> Bool {
        guard let own = digests[member] else { return true }
        return responses.values.contains { response in
            switch response {
            case .behind, .missed: true
            case .digest(let digest): digest.checkpoint != nil && own.matches(digest) == nil
            case .unreachable: false
            }
        }
    }
}
