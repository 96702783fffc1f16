import Bytes
import EtcdAPI
import HTTP

/// What a member remembers of one connection, in constant memory. Confined to the connection's event loop.
public final class ClientNotes {
    private static let mostUsers: Int = 4
    private static let mostLeases: Int = 16

    /// See `ActivityRequest.tag`.
    public var tag: UInt64 = 0
    public var hasHeartbeatStream: Bool = false
    /// A proxy's connection carries the calls of many. The newest is last.
    private var users: [ByteText] = []
    /// With the times at which they expire, in nanoseconds of the loop's clock.
    private var leases: [(id: Int64, end: UInt64)] = []
    /// The latest expiry of a lease that did not fit.
    private var unlistedEnd: UInt64 = 0

    /// Returns how many users it has had, up to a few; nil if this one is not new.
    fileprivate func add(user: ByteText) -> Int? {
        guard !users.contains(user) else { return nil }
        if users.count == Self.mostUsers { users.removeFirst() }
        users.append(user)
        return users.count
    }

    public func renewed(lease id: Int64, ttl: Int64, now: UInt64) {
        let end: UInt64 = now &+ UInt64(clamping: min(ttl, 1 << 32)) * 1_000_000_000
        if let position = leases.firstIndex(where: { $0.id == id }) ?? leases.firstIndex(where: { $0.end <= now }) {
            leases[position] = (id, end)
        } else if leases.count < Self.mostLeases {
            leases.append((id, end))
        } else {
            unlistedEnd = max(unlistedEnd, end)
        }
    }

    var userText: String { users.map(KeyText.name).joined(separator: ",") }

    /// The leases that it has renewed within their TTL.
    func leaseFields(now: UInt64) -> [JSON.Field] {
        let live: [JSON] = leases.filter { $0.end > now }.map { .string(String(UInt64(bitPattern: $0.id), radix: 16)) }
        return [JSON.Field("leases", .array(live)), JSON.Field("more_leases", .bool(unlistedEnd > now))]
    }
}

extension ConnectionInfo {
    /// The connection's memory counts for its user, for as long as it has only one.
    public func add(user: ByteText) {
        guard let count = notes.add(user: user), evictor != nil else { return }
        account.assign(to: count == 1 ? KeyText.name(user) : tenant)
    }

    public var notes: ClientNotes {
        if let notes = attachment as? ClientNotes { return notes }
        let made: ClientNotes = ClientNotes()
        attachment = made
        return made
    }
}

/// One connection's watchers.
public struct WatcherSummary {
    private static let mostRanges: Int = 16

    private var count: Int = 0
    private var ranges: Set<String> = []

    public init() {}

    public mutating func add(_ watchers: some Collection<(key: [UInt8], rangeEnd: [UInt8])>) {
        count += watchers.count
        // Many watchers may share a range, and a stream may have a million.
        for watcher in watchers.prefix(4 * Self.mostRanges) where ranges.count < Self.mostRanges {
            ranges.insert(KeyText.range(watcher.key, watcher.rangeEnd))
        }
    }

    var fields: [JSON.Field] {
        [JSON.Field("watchers", .count(count)), JSON.Field("watched", .array(ranges.sorted().map(JSON.string)))]
    }
}
