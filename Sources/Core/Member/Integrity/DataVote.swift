import Raft

/// Decides which data a majority of the members holds.
///
/// An unverified copy adds no evidence to its source, so members that agree and descend from the same page file have one vote together.
public struct DataVote {
    /// For each member that responded, the independent votes for its data.
    private let votes: [MemberID: Int]
    /// The votes that the cluster has, including those of members that did not respond.
    public let total: Int

    /// - Parameters:
    ///   - sources: for each unverified copy, the member that it came from.
    ///   - agree: whether two members that responded hold the same data.
    public init(
        memberCount: Int, responded: [MemberID], sources: [MemberID: MemberID], agree: (MemberID, MemberID) -> Bool
    ) {
        func origin(of member: MemberID) -> MemberID {
            var chain = [member]
            while let last = chain.last, let source = sources[last] {
                if let start = chain.firstIndex(of: source) { return chain[start...].min() ?? source }
                chain.append(source)
            }
            return chain.last ?? member
        }
        var votes: [MemberID: Int] = [:]
        var duplicates = 0
        for member in responded {
            let agreeing = responded.filter { $0 == member || agree(member, $0) }
            votes[member] = Set(agreeing.map(origin)).count
            if agreeing.contains(where: { $0 < member && origin(of: $0) == origin(of: member) }) { duplicates += 1 }
        }
        self.votes = votes
        total = memberCount - duplicates
    }

    /// A vote on hashes that can all be compared with each other.
    public init(memberCount: Int, hashes: [MemberID: UInt32], sources: [MemberID: MemberID]) {
        self.init(memberCount: memberCount, responded: Array(hashes.keys), sources: sources) { hashes[$0] == hashes[$1] }
    }

    public func votes(for member: MemberID) -> Int { votes[member] ?? 0 }

    /// The members that hold the majority's data, in ascending order; empty without a majority.
    public var majority: [MemberID] { votes.filter { $0.value * 2 > total }.keys.sorted() }
}
