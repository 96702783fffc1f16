import Bytes
import EtcdAPI

/// The load on each prefix during a sample, and who causes most of it, in bounded memory.
public struct PrefixTally: Sendable {
    public struct Load: RankedLoad {
        public var reads: Int = 0
        public var readBytes: Int = 0
        public var readNanoseconds: Int = 0
        public var writes: Int = 0
        public var writtenBytes: Int = 0

        public init() {}

        /// For ranking. A request costs about as much CPU time as a kilobyte, or ten microseconds of reading.
        var weight: Int { (reads + writes) * 1_000 + readBytes + writtenBytes + readNanoseconds / 10 }

        mutating func add(_ other: Load) {
            reads += other.reads
            readBytes += other.readBytes
            readNanoseconds += other.readNanoseconds
            writes += other.writes
            writtenBytes += other.writtenBytes
        }
    }

    private typealias Table<Key: Hashable & Sendable> = LoadTable<Key, Load>

    private struct Pair: Hashable, Sendable {
        let client: String
        let prefix: [UInt8]
    }

    private var prefixes: Table<[UInt8]> = Table()
    private var byConnection: Table<Pair> = Table()
    /// A script that connects for each request shows only here.
    private var byHost: Table<Pair> = Table()

    public init() {}

    public mutating func add(_ load: Load, prefix: [UInt8], address: String, host: String) {
        prefixes.add(load, to: prefix)
        byConnection.add(load, to: Pair(client: address, prefix: prefix))
        byHost.add(load, to: Pair(client: host + ":*", prefix: prefix))
    }

    public mutating func merge(_ other: PrefixTally) {
        prefixes.merge(other.prefixes)
        byConnection.merge(other.byConnection)
        byHost.merge(other.byHost)
    }

    /// The prefix on which each connection, and each `HOST:*`, puts the most load.
    public var busiestPrefixes: [String: String] {
        let pairs = byConnection.heaviestFirst + byHost.heaviestFirst
        return Dictionary(pairs.map { ($0.key.client, KeyText.escaped($0.key.prefix)) }) { first, _ in first }
    }

    /// The `limit` heaviest, and then one row with a null prefix for all others.
    public func rows(limit: Int, seconds: Double) -> [JSON] {
        func heaviest(_ table: Table<Pair>) -> [[UInt8]: (key: Pair, value: Load)] {
            Dictionary(table.heaviestFirst.map { ($0.key.prefix, $0) }) { first, _ in first }
        }
        let (connections, hosts, all) = (heaviest(byConnection), heaviest(byHost), prefixes.heaviestFirst)
        let rest: Load = all.dropFirst(limit).reduce(into: prefixes.rest) { $0.add($1.value) }
        let rows: [JSON] = all.prefix(limit).map { prefix, load in
            let dominant = connections[prefix].flatMap { $0.value.weight * 2 >= load.weight ? $0 : nil }
            return Self.row(KeyText.escaped(prefix), load, client: (dominant ?? hosts[prefix])?.key.client, seconds)
        }
        return rows + (rest.weight > 0 ? [Self.row(nil, rest, client: nil, seconds)] : [])
    }

    private static func row(_ prefix: String?, _ load: Load, client: String?, _ seconds: Double) -> JSON {
        .fields([
            "prefix": prefix.map(JSON.string), "reads_per_second": .rate(load.reads, over: seconds),
            "read_bytes_per_second": .rate(load.readBytes, over: seconds),
            "read_milliseconds_per_second": .rate(load.readNanoseconds, over: seconds * 1e6),
            "writes_per_second": .rate(load.writes, over: seconds),
            "written_bytes_per_second": .rate(load.writtenBytes, over: seconds), "load": .rate(load.weight, over: seconds),
            "client": client.map(JSON.string),
        ])
    }
}
