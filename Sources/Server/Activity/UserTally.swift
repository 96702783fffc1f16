import Bytes

/// What each user does during a sample, in bounded memory. Without a user, a call counts for its certificate's name or its host.
public struct UserTally: Sendable {
    public struct Load: Sendable {
        public var requests: Int = 0
        public var refused: Int = 0
        public var receivedBytes: Int = 0
        public var sentBytes: Int = 0
        public var writes: Int = 0
        public var writtenBytes: Int = 0
        public var leases: Int = 0
        public var watchers: Int = 0

        public init() {}

        /// For ranking, as that of a connection.
        fileprivate var weight: Int { (requests + watchers / 100) * 1_000 + receivedBytes + sentBytes }

        fileprivate mutating func add(_ other: Load) {
            requests += other.requests
            refused += other.refused
            receivedBytes += other.receivedBytes
            sentBytes += other.sentBytes
            writes += other.writes
            writtenBytes += other.writtenBytes
            leases += other.leases
            watchers += other.watchers
        }
    }

    private static let capacity: Int = 4_096
    private static let rest: String = "(others)"

    public private(set) var loads: [String: Load] = [:]

    public init() {}

    private var heaviestFirst: [(key: String, value: Load)] {
        loads.sorted { ($1.value.weight, $0.key) < ($0.value.weight, $1.key) }
    }

    /// When it is full, the lighter half is summed up in one row.
    public mutating func add(_ load: Load, to user: String) {
        loads[user, default: Load()].add(load)
        guard loads.count >= Self.capacity else { return }
        for (user, load) in heaviestFirst.dropFirst(Self.capacity / 2) where user != Self.rest {
            loads[user] = nil
            loads[Self.rest, default: Load()].add(load)
        }
    }

    mutating func merge(_ other: UserTally) {
        for (user, load) in other.loads { add(load, to: user) }
    }

    func rows(limit: Int, seconds: Double) -> [JSON] {
        heaviestFirst.prefix(limit).map { user, load in
            .fields([
                "user": .string(user), "requests_per_second": .rate(load.requests, over: seconds),
                "refused_per_second": .rate(load.refused, over: seconds),
                "received_bytes_per_second": .rate(load.receivedBytes, over: seconds),
                "sent_bytes_per_second": .rate(load.sentBytes, over: seconds),
                "writes_per_second": .rate(load.writes, over: seconds),
                "written_bytes_per_second": .rate(load.writtenBytes, over: seconds),
                "leases_per_second": .rate(load.leases, over: seconds), "watchers": .count(load.watchers),
            ])
        }
    }
}
