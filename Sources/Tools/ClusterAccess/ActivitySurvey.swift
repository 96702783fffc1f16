import Addresses
import Bytes
import EtcdAPI
import EtcdClient
import LinuxHost

/// What the clients of a whole cluster do: asks all members at once, and merges their reports. It needs no quorum.
public struct ActivitySurvey: Sendable {
    public enum Order: String, CaseIterable, Sendable { case load, requests, reads, writes }

    public struct Failure: Sendable {
        /// Its name, or an endpoint.
        public let member: String
        public let reason: String
        /// Asking again will not help: this user may not ask, or the member lacks the call.
        public let isLasting: Bool
        public let isDenied: Bool
    }

    private static let patience: Duration = .seconds(2)
    private static let mostAddresses: Int = 64
    /// More than are shown, because the members rank by load only and a prefix may be busy only in sum.
    private static let leastRequested: Int = 500

    public private(set) var failures: [Failure] = []
    private(set) var reports: [JSON] = []

    /// - Parameter sample: how long to measure; zero for the slow requests.
    public init(_ client: ClusterClient, sample: Duration, limit: Int, listsProxies: Bool = false) {
        let timeout: Duration = min(client.settings.timeout, Self.patience)
        let members: [ClusterMember]
        do throws(ClientFailure) { members = try client.ask(MemberListRequest(), timeout: client.settings.timeout).members } catch
        {
            failures = [Self.failure("the cluster", error)]
            return
        }
        // Credentials that were configured for TLS endpoints are not sent to a plaintext URL.
        let needsTLS: Bool = client.endpoints.allSatisfy(\.isSecure)
        let alternatives: [String: EndpointAddress] = client.tlsAlternatives(of: members)
        let advertised: [[EndpointAddress]] = members.map { member in
            member.clientURLs.compactMap { alternatives[$0] ?? (try? EndpointAddress(parsing: $0)) }.filter {
                $0.isSecure || !needsTLS
            }
        }
        // A configured endpoint stands in for a member whose advertised URL cannot be reached from here.
        var seen: Set<EndpointAddress> = []
        let addresses = Array(
            (client.endpoints + advertised.compactMap(\.first)).filter { seen.insert($0).inserted }.prefix(Self.mostAddresses))
        let duration: Duration = min(sample, ActivityRequest.longestSample)
        var request: ActivityRequest = ActivityRequest(
            sampleMilliseconds: UInt64((duration / .milliseconds(1)).rounded(.up)),
            limit: UInt64(clamping: max(limit, Self.leastRequested)), tag: SystemRandom.number())
        request.listsProxies = listsProxies
        let results = Dictionary(zip(addresses, client.askEach(request, at: addresses, timeout: duration + timeout))) {
            first, _ in first
        }
        // A proxy that refuses must not be bypassed.
        if let denied = client.endpoints.lazy.compactMap({ results[$0]?.failure }).first(where: {
            $0.refusal?.code == .permissionDenied
        }) {
            failures = [Self.failure("the cluster", denied)]
            return
        }
        let received: [JSON] = addresses.compactMap { try? JSON(parsing: results[$0]?.get().report ?? []) }
        for (member, own) in zip(members, advertised) {
            let id: String = String(member.id, radix: 16)
            let name: String = member.name.isEmpty ? id : member.name
            // Behind a proxy, the list has one entry for the whole cluster.
            if let report = received.first(where: { $0["member_id"]?.string == id })
                ?? (members.count == 1 ? received.first : nil)
            {
                reports.append(report)
            } else if let failure = own.first.flatMap({ results[$0]?.failure }) {
                failures.append(Self.failure(name, failure))
            } else {
                let reason: String = own.isEmpty ? "it advertises no usable client URL" : "another member responds at its URL"
                failures.append(Failure(member: name, reason: reason, isLasting: false, isDenied: false))
            }
        }
    }

    private static func failure(_ member: String, _ failure: ClientFailure) -> Failure {
        let isUnknown: Bool = failure.refusal?.code == .unimplemented
        let lacksRole: Bool = failure.isRefusal(.permissionDenied) || failure.isRefusal(.userEmpty)
        let isDenied: Bool = lacksRole || failure.refusal?.code == .permissionDenied
        var reason: String = failure.description + (lacksRole ? ": this needs the root role" : "")
        if isUnknown { reason = "it runs etcd, or Quorate before 0.4.0, which cannot answer" }
        if case .unreachable(let problems) = failure, let last = problems.last { reason = last.description }
        return Failure(member: member, reason: reason, isLasting: isUnknown || isDenied, isDenied: isDenied)
    }

    public var isAnswered: Bool { !reports.isEmpty }
    public var connections: Int { reports.reduce(0) { $0 &+ Int(clamping: $1["connections"]?.uint64 ?? 0) } }
    /// The highest of the members' thresholds.
    public var thresholdSeconds: Double { reports.map { $0.amount("threshold_seconds") }.max() ?? 0 }

    public var unanswered: JSON {
        .array(failures.map { .fields(["member": .string($0.member), "reason": .string($0.reason)]) })
    }

    public func clients(by order: Order, limit: Int) -> [JSON] {
        Self.first(limit, rows("clients")) { row in
            let (requests, sent, received) =
                (row.amount("requests_per_second"), row.amount("sent_bytes_per_second"), row.amount("received_bytes_per_second"))
            switch order {
            case .load: return requests * 1_000 + sent + received
            case .requests: return requests
            case .reads: return sent
            case .writes: return received
            }
        }
    }

    /// Summed over the members.
    public func users(by order: Order, limit: Int) -> [JSON] {
        Self.first(limit, sums("users", by: "user")) { row in
            let requests: Double = row.amount("requests_per_second")
            return switch order {
            case .load:
                (requests + row.amount("watchers") / 100) * 1_000 + row.amount("sent_bytes_per_second")
                    + row.amount("received_bytes_per_second")
            case .requests: requests
            case .reads: row.amount("sent_bytes_per_second")
            case .writes: row.amount("written_bytes_per_second")
            }
        }
    }

    /// Each limit with its highest use at any member, and the members that have it. Quotas come first.
    public var limits: [JSON] {
        let groups: [[String]: [JSON]] = Dictionary(grouping: rows("limits")) { row in
            [ReportColumn.isOfPrefix(row) ? "" : "user"] + ["subject", "kind", "limit"].map { ReportColumn.text(row[$0]) }
        }
        return groups.sorted { $0.key.lexicographicallyPrecedes($1.key) }.compactMap { _, parts in
            parts.max { $0.amount("used") < $1.amount("used") }?.object.map { fields in
                .object(
                    fields.filter { $0.name != "member" } + [JSON.Field("members", .array(parts.compactMap { $0["member"] }))])
            }
        }
    }

    /// Adds up the numbers of the rows that have the same `key`. The other fields are those of the member with the highest load.
    private func sums(_ name: String, by key: String) -> [JSON] {
        let groups: [String?: [JSON]] = Dictionary(grouping: rows(name)) { $0[key]?.string }
        return groups.sorted { $0.key ?? "" < $1.key ?? "" }.compactMap { _, parts in
            parts.max { $0.amount("load") < $1.amount("load") }?.object.map { fields in
                .object(
                    fields.filter { $0.name != "member" }.map { field in
                        let sum: Double = parts.reduce(0) { $0 + $1.amount(field.name) }
                        return field.value.number == nil ? field : JSON.Field(field.name, .double((sum * 10).rounded() / 10))
                    })
            }
        }
    }

    /// Summed over the members. Each has the client of the member at which it is busiest.
    public func prefixes(by order: Order, limit: Int) -> [JSON] {
        Self.first(limit, sums("prefixes", by: "prefix")) { row in
            switch order {
            case .load: row.amount("load")
            case .requests: row.amount("reads_per_second") + row.amount("writes_per_second")
            case .reads: row.amount("read_bytes_per_second")
            case .writes: row.amount("written_bytes_per_second")
            }
        }
    }

    /// The newest first.
    public func slowRequests(limit: Int) -> [JSON] {
        Array(rows("slow").sorted { $0["time"]?.string ?? "" > $1["time"]?.string ?? "" }.prefix(limit))
    }

    func rows(_ name: String) -> [JSON] {
        reports.flatMap { report in
            (report[name]?.array ?? []).map { JSON.object([JSON.Field("member", report["member"] ?? .null)] + ($0.object ?? [])) }
        }
    }

    private static func first(_ limit: Int, _ rows: [JSON], by weight: (JSON) -> Double) -> [JSON] {
        rows.map { ($0, weight($0)) }.sorted { $0.1 > $1.1 }.prefix(limit).map(\.0)
    }
}

extension JSON {
    /// A field's number, within bounds that no sum or conversion can overflow; 0 if it is missing.
    func amount(_ name: String) -> Double { min(max(self[name]?.number ?? 0, 0), 1e15) }
}

extension Result {
    fileprivate var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
