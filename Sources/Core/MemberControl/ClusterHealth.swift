import Raft
import Records

/// Which members are healthy, and which changes of membership that allows. The leader computes it (see ``HealthRule``);
/// other members fetch it from the leader.
public struct ClusterHealth: Equatable, Sendable {
    /// The first reason that applies is reported.
    public enum State: String, CaseIterable, Sendable {
        /// It has not responded recently.
        case silent
        /// A CORRUPT alarm stands against it.
        case corrupt
        case stopping
        /// It holds a permit to restart: see ``RestartPermits``.
        case restarting
        /// It leads, but its entries do not commit. A member also reports this of itself while it completes no requests.
        case stalled
        /// It has not caught up with the leader's log.
        case behind
        case healthy
    }

    public struct Entry: Equatable, Sendable {
        public let id: MemberID
        public let isLearner: Bool
        public fileprivate(set) var state: State
        /// The last known one; empty if there is none.
        public let zone: String
        /// For a standby: the age of the newest commit index that it is known to hold. nil in an estimate.
        public var lagSeconds: UInt64?

        public var isStandby: Bool { isLearner && MemberIdentity.isStandbyID(id) }

        public init(id: MemberID, isLearner: Bool, state: State, zone: String = "") {
            self.zone = zone
            self.id = id
            self.isLearner = isLearner
            self.state = state
        }
    }

    /// Two healthy followers without a connection. The cluster works until it needs an election.
    public struct Link: Equatable, Sendable {
        public let first: MemberID
        public let second: MemberID

        func touches(_ id: MemberID) -> Bool { first == id || second == id }
    }

    /// Seven voters have at most 15. The limit bounds the search in ``connectedCount(_:_:)``.
    private static let mostBrokenLinks: Int = 16

    public private(set) var members: [Entry]
    public private(set) var brokenLinks: [Link] = []
    /// It comes from one member's connections, and not from a leader.
    public let isEstimate: Bool

    public init(members: [Entry], isEstimate: Bool = false) {
        self.members = members
        self.isEstimate = isEstimate
    }

    /// Another reason takes precedence.
    public mutating func markStalled(_ id: MemberID) {
        guard let position = members.firstIndex(where: { $0.id == id && $0.state == .healthy }) else { return }
        members[position].state = .stalled
    }

    public mutating func addBrokenLink(_ one: MemberID, _ other: MemberID) {
        let link = Link(first: min(one, other), second: max(one, other))
        if one != other, brokenLinks.count < Self.mostBrokenLinks, !brokenLinks.contains(link) { brokenLinks.append(link) }
    }

    public var voters: [Entry] { members.filter { !$0.isLearner } }
    public var healthyVoterCount: Int { voters.count { $0.state == .healthy } }
    /// Members that respond, learners included.
    public var upCount: Int { members.count { $0.state != .silent } }
    /// How many more voters may fail, the leader among them, before the healthy ones can no longer elect a leader.
    public var failureTolerance: Int {
        let healthy: [MemberID] = voters.filter { $0.state == .healthy }.map(\.id)
        return max(0, Self.connectedCount(healthy, brokenLinks) - Self.quorum(of: voters.count))
    }

    public func member(_ id: MemberID) -> Entry? { members.first { $0.id == id } }

    /// The new member counts as down. A lone voter may always grow. As in etcd, the rule covers learners too.
    public var allowsAddition: Bool { voters.count == 1 || healthyVoterCount >= Self.quorum(of: voters.count + 1) }

    /// - Parameter states: those that count as healthy.
    public func allowsRemoval(of id: MemberID, counting states: [State] = [.healthy]) -> Bool {
        guard member(id)?.isLearner == false else { return true }
        return usableVoters(without: id, states) >= Self.quorum(of: voters.count - 1)
    }

    /// Whether the healthy voters are a quorum once a healthy learner has joined them.
    public var allowsPromotion: Bool { healthyVoterCount + 1 >= Self.quorum(of: voters.count + 1) }

    /// Why a learner cannot be promoted at its own request; nil if it can. Two voters tolerate no failure and are twice as likely to have
    /// one as a single voter, so the second voter waits until a third can follow.
    public func obstacleToAutoPromotion(of id: MemberID, allowsTwoVoters: Bool) -> Obstacle? {
        guard member(id)?.state == .healthy else { return .catchingUp }
        guard allowsPromotion else { return .quorum }
        let hasThird = members.contains { $0.id != id && $0.isLearner && !$0.isStandby && $0.state == .healthy }
        return voters.count > 1 || hasThird || allowsTwoVoters ? nil : .thirdMember
    }

    /// With fewer than three voters every restart of a voter interrupts service, so waiting for a safe moment is pointless.
    public static func survivesRestart(voters: Int) -> Bool { voters >= 3 }

    /// Whether the other healthy voters are a quorum.
    public func allowsRestart(of id: MemberID) -> Bool {
        member(id)?.isLearner == true || usableVoters(without: id, [.healthy]) >= Self.quorum(of: voters.count)
    }

    /// A member at the end of a broken link is a follower, so no election follows. Its restart or removal may be the cure.
    private func usableVoters(without id: MemberID, _ states: [State]) -> Int {
        let others: [MemberID] = voters.filter { $0.id != id && states.contains($0.state) }.map(\.id)
        return brokenLinks.contains { $0.touches(id) } ? others.count : Self.connectedCount(others, brokenLinks)
    }

    /// The size of the largest group whose members all reach each other. Only the one with the longest log may be able to win an election.
    private static func connectedCount(_ ids: [MemberID], _ broken: [Link]) -> Int {
        guard let link = broken.first(where: { ids.contains($0.first) && ids.contains($0.second) }) else { return ids.count }
        return max(
            connectedCount(ids.filter { $0 != link.first }, broken), connectedCount(ids.filter { $0 != link.second }, broken))
    }

    /// The zones whose loss would leave the voters without a quorum, sorted. Empty for a single voter.
    public var criticalZones: [String] {
        let voters = voters
        guard voters.count > 1 else { return [] }
        return Set(voters.map(\.zone)).filter { zone in
            !zone.isEmpty && voters.count { $0.zone != zone } < Self.quorum(of: voters.count)
        }.sorted()
    }

    private static func quorum(of voters: Int) -> Int { voters / 2 + 1 }
}
