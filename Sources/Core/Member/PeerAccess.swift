import Host
import Raft

/// The way to the other members, as far as a turn needs it before it ends. None of it may block.
public struct PeerAccess {
    /// Takes messages that need not wait for this member's disk, or no longer. A member that is alone has none.
    public var send: ([Raft.Message]) -> Void = { _ in }
    /// Since when messages to and from another member get through, nil while they do not. Without it every member counts as connected.
    public var connectedSince: ((MemberID) -> Instant?)?
    /// A number that stays as long as the same process is at the other end, nil while messages do not get through. Without it there is one
    /// connection that lasts.
    public var connection: ((MemberID) -> UInt64?)?
    /// Whether the owner performs the calls that compare this member's history with its peers'. Otherwise all messages pass.
    public var comparesHistories: Bool = false
    /// Without it no forwarded proposal is fenced.
    public var fenceSupport: (MemberID) -> FenceSupport = { _ in FenceSupport() }
    /// Starts a large probe to each of these members that has none in flight, with a timeout.
    public var probe: ([MemberID], Instant.Span) -> Void = { _, _ in }
    public var linkTimes: (MemberID) -> LinkTimes = { _ in LinkTimes() }
    /// Counts the bytes from and to clients, and those from peers' streams, as they cross the sockets.
    public var otherTrafficBytes: () -> UInt64 = { 0 }

    func isConnected(_ member: MemberID) -> Bool { connectedSince.map { $0(member) != nil } ?? true }
    func currentConnection(_ member: MemberID) -> UInt64? { connection.map { $0(member) } ?? 0 }
}
