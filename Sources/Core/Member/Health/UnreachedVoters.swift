import Raft

/// The voters that a follower has no connection with. The leader cannot see such a link, but an election needs it.
struct UnreachedVoters {
    private static let mostVoters: Int = 63

    /// One bit for each voter, in the order of their IDs. It is set if the connection was missing twice in a row.
    private(set) var mask: UInt64 = 0
    private var lastMissing: UInt64 = 0

    /// Once a second.
    mutating func update(_ voters: [MemberID], own: MemberID, _ peers: PeerAccess) {
        var missing: UInt64 = 0
        for (position, id) in voters.sorted().prefix(Self.mostVoters).enumerated() where id != own && !peers.isConnected(id) {
            missing |= 1 << position
        }
        mask = missing & exchange(&lastMissing, with: missing)
    }

    static func decode(_ mask: UInt64, _ voters: [MemberID]) -> [MemberID] {
        guard mask != 0 else { return [] }
        return voters.sorted().enumerated().filter { mask >> $0.offset & 1 == 1 }.map(\.element)
    }
}
