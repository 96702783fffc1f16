import Host
import Raft

/// How bad the network is, everywhere. Probabilities in percent.
public struct NetworkFaults: Sendable {
    public var lossPercent = 0
    public var duplicatePercent = 0
    /// Messages that overtake others or are overtaken.
    public var reorderPercent = 0
    public var slowPercent = 0
    /// What a slow message takes at most.
    public var slowest = Instant.Span.milliseconds(300)
    public init() {}
}

/// The network between members: each pair has a link in either direction that can be cut, clogged or slow.
///
/// A cut link loses what is sent. A clogged one keeps it, and delivers all of it when it is freed. ``SimulatedSocket`` builds
/// connections on top of it.
public final class VirtualNetwork {
    struct Link: Hashable {
        let from: MemberID
        let to: MemberID
    }

    public var faults = NetworkFaults()
    /// Added to every parcel's way, in each direction. It is no fault, and stays after healing.
    public var distance = Instant.Span(nanoseconds: 0)
    /// Added to all that a member sends.
    public var outboundDelay: [MemberID: Instant.Span] = [:]
    /// Added to one direction of one link.
    var linkDelay: [Link: Instant.Span] = [:]
    /// Lost on one direction of one link, besides the ``faults``.
    var linkLossPercent: [Link: Int] = [:]
    /// Members whose packets over 1,400 bytes are lost.
    public var losesLargePackets: Set<MemberID> = []
    /// Members to whom such packets are lost.
    public var missesLargePackets: Set<MemberID> = []
    /// Single directions of links that lose such packets.
    var narrowLinks: Set<Link> = []
    /// Bytes a second for each connection; nil for no limit.
    public var bandwidth: Int?
    /// Until when each member's link is full.
    var busyUntil: [MemberID: Instant] = [:]
    private var cut: [Link: Int] = [:]
    private var clogged: [Link: Int] = [:]
    private var kept: [Link: [Parcel]] = [:]
    /// Members behind a middlebox that refuses streams and closes other connections at random. Counted like cuts.
    private var intercepted: [MemberID: Int] = [:]
    /// Directions in which a firewall refuses connections. Counted like cuts.
    private var rejected: [Link: Int] = [:]
    private var lastArrival: [Link: Instant] = [:]
    private var random: SeededRandom
    /// Parcels one clogged link keeps; what comes on top is lost, as with any full buffer.
    static let largestBacklog = 2000
    private static let interceptedLossPercent = 15

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    /// Cuts one direction. Cuts add up: as many ``unblock(_:_:)`` free it.
    public func block(_ from: MemberID, _ to: MemberID) { cut[Link(from: from, to: to), default: 0] += 1 }
    public func unblock(_ from: MemberID, _ to: MemberID) { lower(&cut, Link(from: from, to: to)) }
    public func isBlocked(_ from: MemberID, _ to: MemberID) -> Bool { cut[Link(from: from, to: to)] != nil }

    /// Use ``SimulatedCluster/breakStreams(of:)``, which also resets the streams that are up.
    func intercept(_ member: MemberID) { intercepted[member, default: 0] += 1 }
    public func restoreStreams(of member: MemberID) { lower(&intercepted, member) }
    func passesStreams(_ one: MemberID, _ other: MemberID) -> Bool { intercepted[one] == nil && intercepted[other] == nil }

    /// Use ``SimulatedCluster/rejectConnections(from:to:)``, which also resets the connections that are up.
    func reject(_ from: MemberID, _ to: MemberID) { rejected[Link(from: from, to: to), default: 0] += 1 }
    public func acceptConnections(from: MemberID, to: MemberID) { lower(&rejected, Link(from: from, to: to)) }
    func rejects(_ from: MemberID, _ to: MemberID) -> Bool { rejected[Link(from: from, to: to)] != nil }

    /// Whether a connection breaks between a request and its response.
    func losesResponse(_ client: MemberID, _ server: MemberID) -> Bool {
        chance(passesStreams(client, server) ? faults.lossPercent : max(faults.lossPercent, Self.interceptedLossPercent))
    }

    public func clog(_ from: MemberID, _ to: MemberID) { clogged[Link(from: from, to: to), default: 0] += 1 }

    /// Frees a clogged direction; returns what it kept.
    func unclog(_ from: MemberID, _ to: MemberID) -> [Parcel] {
        let link = Link(from: from, to: to)
        lower(&clogged, link)
        return clogged[link] == nil ? kept.removeValue(forKey: link) ?? [] : []
    }

    func dropsLargePackets(on link: Link) -> Bool {
        losesLargePackets.contains(link.from) || missesLargePackets.contains(link.to) || narrowLinks.contains(link)
    }

    /// Frees everything; returns what clogged links kept, in a fixed order.
    func clear() -> [Parcel] {
        let links = kept.keys.sorted { ($0.from, $0.to) < ($1.from, $1.to) }
        let parcels = links.flatMap { kept[$0] ?? [] }
        outboundDelay = [:]
        losesLargePackets = []
        intercepted = [:]
        rejected = [:]
        cut = [:]
        clogged = [:]
        kept = [:]
        return parcels
    }

    private func lower<Key>(_ counts: inout [Key: Int], _ key: Key) {
        guard let count = counts[key] else { return }
        counts[key] = count == 1 ? nil : count - 1
    }

    /// When the parcel arrives: never, once, or several times.
    func arrivals(of parcel: Parcel, now: Instant) -> [Instant] {
        let link = Link(from: parcel.from, to: parcel.to)
        if cut[link] != nil || chance(faults.lossPercent) || chance(linkLossPercent[link] ?? 0) { return [] }
        if clogged[link] != nil {
            guard kept[link, default: []].count < VirtualNetwork.largestBacklog else { return [] }
            kept[link, default: []].append(parcel)
            return [Instant(nanoseconds: .max)]
        }
        var times = [arrival(of: parcel, on: link, now: now)]
        if chance(faults.duplicatePercent), parcel.mayBeDuplicated { times.append(arrival(of: parcel, on: link, now: now)) }
        return times
    }

    private func arrival(of parcel: Parcel, on link: Link, now: Instant) -> Instant {
        let slowest = chance(faults.slowPercent) ? faults.slowest.nanoseconds : 700_000
        let transfer = Int64(parcel.databaseBytes) * 10
        let delay = distance + (outboundDelay[link.from] ?? .seconds(0)) + (linkDelay[link] ?? .seconds(0))
        let time = now + delay + Instant.Span(nanoseconds: Int64.random(in: 150_000...slowest, using: &random) + transfer)
        if chance(faults.reorderPercent) { return time }
        let ordered = max(time, (lastArrival[link] ?? time) + Instant.Span(nanoseconds: 1))
        lastArrival[link] = ordered
        return ordered
    }

    private func chance(_ percent: Int) -> Bool { percent > 0 && Int.random(in: 0..<100, using: &random) < percent }
}

/// What travels between members.
struct Parcel {
    enum Content {
        case segment(Segment)
        case snapshot(Message, database: [UInt8])
    }

    let from: MemberID
    let to: MemberID
    let content: Content

    var databaseBytes: Int { if case .snapshot(_, let database) = content { database.count } else { 0 } }

    /// TCP duplicates nothing. Raft has to tolerate duplicates all the same, except of proposals, which it would append twice.
    var mayBeDuplicated: Bool {
        guard case .segment(let segment) = content else { return true }
        guard case .data(.message(let message)) = segment.kind else { return false }
        return message.kind != .proposal
    }
}
