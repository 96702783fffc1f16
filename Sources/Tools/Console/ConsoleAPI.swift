import Addresses
import Bytes
import ClusterAccess
import CommandLine
import EtcdClient

/// The calls of the page. They block, and may run on several threads at once. No call takes an address.
struct ConsoleAPI: Sendable {
    let client: ClusterClient
    let allowsWrites: Bool
    private let survey: ClusterSurvey
    private let host: HostServices

    /// - Parameter longestResponse: the limit on a response from the cluster, unless `--max-recv-bytes` sets one.
    init(_ invocation: Invocation, longestResponse: Int) throws(CommandFailure) {
        host = try HostServices(invocation.words)
        // The invocation's client is made for its warnings about contexts and endpoints.
        let configured = try invocation.cluster()
        var settings = configured.settings
        configured.close()
        settings.longestAnswer = try invocation.options.size("max-recv-bytes") ?? longestResponse
        client = ClusterClient(settings)
        allowsWrites = invocation.isOn("write")
        survey = ClusterSurvey(client)
    }

    func call(_ name: String, _ parameters: Parameters) throws(APIError) -> JSON {
        switch name {
        case "settings":
            .fields([
                "write": .bool(allowsWrites), "endpoints": .strings(client.endpoints.map(\.description)),
                "user": .string(client.settings.user.description),
            ])
        case "cluster": try survey.report().json
        case "activity": activity()
        case "backups": try host.backups()
        case "proxy": try host.proxy()
        case "level": try KeyReads(client: client).level(parameters)
        case "usage": try KeyReads(client: client).usage(parameters)
        case "key": try KeyReads(client: client).key(parameters)
        case "count": try KeyReads(client: client).count(parameters)
        case "leases": try LeaseReads(client: client).list(parameters)
        case "lease": try LeaseReads(client: client).lease(parameters)
        case "put": try edits().put(parameters)
        case "delete": try edits().delete(parameters)
        case "delete-prefix": try edits().deletePrefix(parameters)
        default: throw APIError(404, "no such call")
        }
    }

    private func activity() -> JSON {
        let limit: Int = 100
        let load: ActivitySurvey = ActivitySurvey(client, sample: .seconds(1), limit: limit, listsProxies: true)
        let slow: ActivitySurvey? = load.isAnswered ? ActivitySurvey(client, sample: .zero, limit: limit) : nil
        return .fields([
            "answered": .bool(load.isAnswered), "unanswered": load.unanswered, "connections": .count(load.connections),
            "clients": .array(load.clients(by: .load, limit: limit)), "prefixes": .array(load.prefixes(by: .load, limit: 20)),
            "users": .array(load.users(by: .load, limit: 20)), "limits": .array(load.limits),
            "proxy_counts": load.proxyCounts, "proxies": .array(load.proxies(limit: limit)),
            "slow": .array(slow?.slowRequests(limit: 20) ?? []), "threshold_seconds": slow.map { .double($0.thresholdSeconds) },
        ])
    }

    private func edits() throws(APIError) -> KeyEdits {
        guard allowsWrites else { throw APIError(403, "the console is read-only: start it with --write") }
        return KeyEdits(client: client)
    }
}
