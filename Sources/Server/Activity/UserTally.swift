import Bytes

/// What each user does during a sample, in bounded memory. Without a user, a call counts for its certificate's name or its host.
struct UserTally: Sendable {
    struct Load: RankedLoad {
        var requests: Int = 0
        var refused: Int = 0
        var receivedBytes: Int = 0
        var sentBytes: Int = 0
        var writes: Int = 0
        var writtenBytes: Int = 0
        var leases: Int = 0
        var watchers: Int = 0

        /// For ranking, as that of a connection.
        var weight: Int { (requests + watchers / 100) * 1_000 + receivedBytes + sentBytes }

        mutating func add(_ other: Load) {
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

    private var table: LoadTable<String, Load> = LoadTable(capacity: 4_096)

    mutating func add(_ load: Load, to user: String) { table.add(load, to: user) }

    mutating func merge(_ other: UserTally) { table.merge(other.table) }

    func rows(limit: Int, seconds: Double) -> [JSON] {
        let all: [(key: String, value: Load)] = Array(table.loads) + (table.rest.weight > 0 ? [("(others)", table.rest)] : [])
        return all.sorted { ($1.value.weight, $0.key) < ($0.value.weight, $1.key) }.prefix(limit).map { user, load in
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
