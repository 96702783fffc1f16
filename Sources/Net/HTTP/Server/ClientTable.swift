import Budget
import Bytes

/// What has passed a connection, without TLS's overhead.
public struct Traffic: Equatable, Sendable {
    /// A stream counts once.
    public var requests: Int = 0
    public var receivedBytes: Int = 0
    public var sentBytes: Int = 0

    fileprivate func adding(_ other: Traffic, times factor: Int = 1) -> Traffic {
        Traffic(
            requests: requests + factor * other.requests, receivedBytes: receivedBytes + factor * other.receivedBytes,
            sentBytes: sentBytes + factor * other.sentBytes)
    }

    /// For ranking. A request costs about as much CPU time as a kilobyte.
    fileprivate var weight: Int { requests * 1_000 + receivedBytes + sentBytes }
}

/// One connection's traffic during a sample, or that of a client's connections that have closed during it.
public struct ClientRow: Sendable {
    /// Who is behind a connection, as far as the application knows.
    public struct Identity: Hashable, Sendable {
        public var user: String
        public var certificate: String

        public init(user: String = "", certificate: String = "") { (self.user, self.certificate) = (user, certificate) }
    }

    /// `HOST:*` for closed connections.
    public let address: String
    public let identity: Identity
    public fileprivate(set) var traffic: Traffic = Traffic()
    public fileprivate(set) var closedConnections: Int = 0
    /// How and why the memory limit has held it back during the sample.
    public fileprivate(set) var throttled: String?
    /// The application's own fields.
    public var details: [JSON.Field] = []

    /// The `limit` busiest, after the rows of closed connections on several loops have been added up.
    public static func busiest(_ rows: [ClientRow], limit: Int) -> [ClientRow] {
        let closed = Dictionary(grouping: rows.filter { $0.closedConnections > 0 }) { ClosedClient($0.address, $0.identity) }
        let sums: [ClientRow] = closed.map { client, parts in
            parts.reduce(into: ClientRow(address: client.address, identity: client.identity)) { $0.add($1) }
        }
        let all: [ClientRow] = rows.filter { $0.closedConnections == 0 } + sums
        return Array(all.sorted { ($1.traffic.weight, $0.address) < ($0.traffic.weight, $1.address) }.prefix(limit))
    }

    public func json(seconds: Double) -> JSON {
        let common: JSON = .fields([
            "address": .string(address), "user": .string(identity.user), "certificate": .string(identity.certificate),
            "requests_per_second": .rate(traffic.requests, over: seconds),
            "received_bytes_per_second": .rate(traffic.receivedBytes, over: seconds),
            "sent_bytes_per_second": .rate(traffic.sentBytes, over: seconds), "closed_connections": .count(closedConnections),
            "throttled": throttled.map(JSON.string),
        ])
        return .object((common.object ?? []) + details)
    }

    fileprivate mutating func add(_ other: ClientRow) {
        traffic = traffic.adding(other.traffic)
        closedConnections += other.closedConnections
        throttled = throttled ?? other.throttled
    }
}

private struct ClosedClient: Hashable {
    let address: String
    let identity: ClientRow.Identity

    init(_ address: String, _ identity: ClientRow.Identity) { (self.address, self.identity) = (address, identity) }
}

/// The open connections of one ``ServerLoop``, and the samples of their traffic that are being taken. Confined to that loop.
///
/// Connections count their own traffic. A sample costs nothing for each request: it is the difference between two readings.
public final class ClientTable {
    private struct Sample {
        var start: [ObjectIdentifier: (traffic: Traffic, limitCount: Int)]
        var closed: [ClosedClient: ClientRow] = [:]
    }

    /// Further clients with closed connections share one row.
    private static let mostClosedClients: Int = 1_000

    public var identify: (ConnectionInfo) -> ClientRow.Identity = { _ in ClientRow.Identity() }
    private var open: [ObjectIdentifier: ConnectionInfo] = [:]
    private var samples: [UInt64: Sample] = [:]

    public init() {}

    public var count: Int { open.count }

    public func add(_ connection: ConnectionInfo) { open[ObjectIdentifier(connection)] = connection }

    public func remove(_ connection: ConnectionInfo) {
        open[ObjectIdentifier(connection)] = nil
        for id in Array(samples.keys) {
            guard var sample = samples.removeValue(forKey: id) else { continue }
            var last: ClientRow = row(of: connection, in: sample)
            last.closedConnections = 1
            sample.start[ObjectIdentifier(connection)] = nil
            var client: ClosedClient = ClosedClient(connection.host + ":*", last.identity)
            if sample.closed[client] == nil, sample.closed.count >= Self.mostClosedClients {
                client = ClosedClient("*:*", ClientRow.Identity())
            }
            sample.closed[client, default: ClientRow(address: client.address, identity: client.identity)].add(last)
            samples[id] = sample
        }
    }

    /// The caller limits the number of samples, and ends each.
    public func beginSample(_ id: UInt64) { samples[id] = Sample(start: open.mapValues { ($0.traffic, $0.account.limitCount) }) }

    /// The `limit` busiest open connections, and the closed ones.
    /// - Parameter details: returns nil for a connection that is to be left out.
    public func endSample(_ id: UInt64, limit: Int, details: (ConnectionInfo) -> [JSON.Field]? = { _ in [] }) -> [ClientRow] {
        guard let sample = samples.removeValue(forKey: id) else { return [] }
        let ranked = open.values.map { ($0, traffic(of: $0, in: sample).weight) }.sorted { $0.1 > $1.1 }
        var rows: [ClientRow] = []
        for (connection, _) in ranked where rows.count < limit {
            guard let fields = details(connection) else { continue }
            rows.append(row(of: connection, in: sample))
            rows[rows.count - 1].details = fields
        }
        return rows + sample.closed.values
    }

    private func traffic(of connection: ConnectionInfo, in sample: Sample) -> Traffic {
        connection.traffic.adding(sample.start[ObjectIdentifier(connection)]?.traffic ?? Traffic(), times: -1)
    }

    private func row(of connection: ConnectionInfo, in sample: Sample) -> ClientRow {
        var row: ClientRow = ClientRow(address: connection.peerDescription, identity: identify(connection))
        row.traffic = traffic(of: connection, in: sample)
        let account: ClientAccount = connection.account
        if account.limitCount != sample.start[ObjectIdentifier(connection)]?.limitCount ?? 0, let last = account.lastLimit {
            row.throttled = "\(last.action.rawValue): \(last.cause)"
        } else if account.shouldSlowDown {
            row.throttled = "slowed: holds \(ByteSize.decimal(account.held))"
        }
        return row
    }
}
