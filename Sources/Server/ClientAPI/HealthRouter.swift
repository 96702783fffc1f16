import Bytes
import EtcdAPI
import Gateway
import HTTP
import MVCC
import Member
import MemberControl
import Records
import Telemetry

/// Answers plain HTTP on one event loop. Reads that need the cluster's word are asked of the member like any client's.
public final class HealthRouter: HTTPRouter {
    private let pages: HealthPages
    private let member: LoopMember
    private let listener: Listener
    private var isClientPort: Bool { listener == .client }
    private let access: AccessRules
    /// Answers `/v3/`; nil without `--enable-grpc-gateway`.
    public var gateway: JSONGateway?

    /// Which pages a listener serves, as etcd divides them.
    public enum Listener: Sendable {
        case client
        /// The version alone; `PeerRoutes` has the rest.
        case peer
        /// Metrics and health.
        case metrics
    }

    public init(_ pages: HealthPages, member: LoopMember, listener: Listener, access: AccessRules = AccessRules()) {
        self.access = access
        self.pages = pages
        self.member = member
        self.listener = listener
    }

    public func respond(to exchange: HTTPExchange) {
        let request = exchange.request
        if isClientPort {
            if !exchange.connection.isEncrypted, let refusal = access.refusal(host: request.first("host")) {
                return exchange.refuse(421, refusal)
            }
            if request.method == "OPTIONS" { return exchange.respond(status: 200, fields: crossOrigin(exchange)) }
        }
        if let clean = CleanPath(from: request.path), request.method != "CONNECT" {
            return exchange.redirect(to: clean, fields: crossOrigin(exchange))
        }
        if let gateway, JSONGateway.serves(exchange.request.path) {
            return gateway.respond(to: exchange, fields: crossOrigin(exchange))
        }
        page(exchange)
        member.endBurst()
    }

    public func takesBodyInPieces(_ request: HTTPRequest) -> Bool { gateway?.takesBodyInPieces(request) ?? false }

    private func page(_ exchange: HTTPExchange) {
        let path = exchange.request.path
        switch path {
        case "/version" where listener != .metrics: onGet(exchange) { self.version(exchange) }
        case _ where listener == .peer: notFound(exchange)
        case "/health": onGet(exchange) { self.health(exchange) }
        case "/metrics": metrics(exchange)
        case "/debug/vars" where isClientPort: onGet(exchange) { self.variables(exchange) }
        case _ where path == "/livez" || path.hasPrefix("/livez/"): onGet(exchange) { self.checks(exchange, .live, path) }
        case _ where path == "/readyz" || path.hasPrefix("/readyz/"): onGet(exchange) { self.checks(exchange, .ready, path) }
        case "/podz" where pages.podObstacle != nil: onGet(exchange) { self.podReadiness(exchange) }
        case _ where path.hasPrefix("/v2/") && isClientPort:
            exchange.refuse(
                404, "404 page not found: members do not serve the v2 API; `quorate proxy --v2-prefix` does",
                fields: crossOrigin(exchange))
        default: notFound(exchange)
        }
    }

    private func notFound(_ exchange: HTTPExchange) { exchange.refuse(404, "404 page not found", fields: crossOrigin(exchange)) }

    private func plainText(_ exchange: HTTPExchange) -> [HTTPField] { HTTPField.plainText + crossOrigin(exchange) }

    /// What lets pages of other origins read an answer of the client port.
    private func crossOrigin(_ exchange: HTTPExchange) -> [HTTPField] {
        isClientPort ? access.browsers.fields(for: exchange.request) : []
    }

    private func onGet(_ exchange: HTTPExchange, _ body: () -> Void) {
        guard exchange.request.method == "GET" else {
            return exchange.refuse(405, "Method Not Allowed", fields: crossOrigin(exchange) + [HTTPField("allow", "GET")])
        }
        body()
    }

    // MARK: /health

    private func health(_ exchange: HTTPExchange) {
        let query = HealthQuery(exchange.request.query)
        let status = member.published.status
        for alarm in status.alarms {
            let name = alarm.alarm == .corrupt ? "CORRUPT" : (alarm.alarm == .nospace ? "NOSPACE" : "UNKNOWN")
            if !query.values("exclude").contains(name) { return answer(exchange, reason: "ALARM \(name)") }
        }
        if status.isAtSizeLimit, !query.values("exclude").contains("NOSPACE") {
            return answer(exchange, reason: "NOSPACE: a snapshot, a hash or a slow client holds the free pages")
        }
        if query.values("serializable").first == "true" { return answer(exchange, reason: nil) }
        if let reason = status.whyNothingIsHeldYet ?? status.whyItIsOutdated { return answer(exchange, reason: reason) }
        if let reason = member.port.whyItStandsStill { return answer(exchange, reason: reason) }
        guard status.hasLeader else { return answer(exchange, reason: "RAFT NO LEADER") }
        read(linearizable: true) { [self] failure in
            answer(exchange, reason: failure.map { member.port.whyItStandsStill ?? "RANGE ERROR:\($0)" })
        }
    }

    private func answer(_ exchange: HTTPExchange, reason: String?) {
        pages.counted(healthy: reason == nil)
        let body = HealthAnswer.text(reason: reason)
        if reason != nil { return exchange.respond(status: 503, fields: plainText(exchange), text: body) }
        let fields = [HTTPField("content-type", "text/plain; charset=utf-8")] + crossOrigin(exchange)
        exchange.respond(status: 200, fields: fields, text: body)
    }

    // MARK: /livez and /readyz

    private enum Family { case live, ready }

    private func checks(_ exchange: HTTPExchange, _ family: Family, _ path: String) {
        let all = family == .live ? HealthCheckName.live : HealthCheckName.ready
        let query = HealthQuery(exchange.request.query)
        var wanted = all.filter { !query.values("exclude").contains($0.rawValue) }
        if let slash = path.dropFirst().firstIndex(of: "/") {
            let name = path[path.index(after: slash)...]
            guard let one = all.first(where: { $0.rawValue == name }) else { return notFound(exchange) }
            wanted = [one]
        }
        run(wanted[...], HealthReport()) { [self] report in
            let page = family == .live ? "livez" : "readyz"
            for (check, failure) in report.results { pages.counted(page, check, isHealthy: failure == nil) }
            let text = report.text(verbose: query.has("verbose"))
            exchange.respond(status: report.isHealthy ? 200 : 503, fields: plainText(exchange), text: text)
        }
    }

    /// The readiness probe of a pod. It is apart from `/readyz`, because the member can serve clients before the pod is ready.
    private func podReadiness(_ exchange: HTTPExchange) {
        run(HealthCheckName.ready[...], HealthReport()) { [self] report in
            for (check, failure) in report.results { pages.counted("readyz", check, isHealthy: failure == nil) }
            let problem: String? = report.isHealthy ? pages.podObstacle?().map { $0 + "\n" } : report.text(verbose: false)
            exchange.respond(status: problem == nil ? 200 : 503, fields: plainText(exchange), text: problem ?? "ok\n")
        }
    }

    private func run(_ checks: ArraySlice<HealthCheckName>, _ report: HealthReport, _ done: @escaping (HealthReport) -> Void) {
        guard let check = checks.first else { return done(report) }
        perform(check) { [self] failure in
            var report = report
            report.results.append((check, failure))
            run(checks.dropFirst(), report, done)
        }
    }

    private func perform(_ check: HealthCheckName, _ done: @escaping (String?) -> Void) {
        let status = member.published.status
        switch check {
        case .dataCorruption: done(status.isRaised(.corrupt) ? "alarm activated: CORRUPT" : nil)
        case .nonLearner: done(status.isLearner ? "not supported for learner" : nil)
        case .serializableRead: read(linearizable: false, done)
        case .linearizableRead:
            // Not the sub-check that liveness has too: a restart would mend nothing.
            if !status.hasLeader, let reason = pages.waitingReason() { return done(reason) }
            if let reason = status.whyNothingIsHeldYet ?? status.whyItIsOutdated { return done(reason) }
            read(linearizable: true, done)
        }
    }

    /// What a client's read would see: nil when it would be answered.
    private func read(linearizable: Bool, _ done: @escaping (String?) -> Void) {
        let status = member.published.status
        if linearizable, let reason = member.port.whyItStandsStill { return done(reason) }
        if linearizable, pages.requiresAuthentication, let reason = status.whyAuthenticationIsAwaited { return done(reason) }
        if !linearizable || status.readsAreLinearizable {
            do {
                try member.withReader { reader, _ in _ = reader.index.liveKeys }
                return done(nil)
            } catch {
                return done("\(error)")
            }
        }
        member.submit(.readIndex) { [member] answer in
            guard case .refused(let error) = answer else { return done(nil) }
            // A stall that begins during the read ends it with "no leader", which would hide the cause.
            done(member.port.whyItStandsStill ?? error.message)
        }
    }

    // MARK: the rest

    private func version(_ exchange: HTTPExchange) {
        let decided = member.published.status.membership.clusterVersion?.description
        let storage = pages.behavesAsMinor < 6 ? "" : ",\"storage\":\"\(decided ?? "unknown")\""
        // Members know each other by a field of its own. Clients may insist on etcd's, and etcd's members pass it over.
        let field: String = member.published.status.isLeaving ? "quorateStopping" : "quorate"
        let own = listener != .peer ? "" : ",\"\(field)\":\"\(pages.version)\""
        let body = "{\"etcdserver\":\"\(pages.etcdVersion)\",\"etcdcluster\":\"\(decided ?? "not_decided")\"\(storage)\(own)}"
        exchange.respond(status: 200, fields: [HTTPField("content-type", "application/json")] + crossOrigin(exchange), text: body)
    }

    /// In the form of Go's package expvar: a line for each variable.
    private func variables(_ exchange: HTTPExchange) {
        let lines = pages.variables().map { "\"\($0.name)\": \($0.value.text())" }
        let fields = [HTTPField("content-type", "application/json; charset=utf-8")] + crossOrigin(exchange)
        exchange.respond(status: 200, fields: fields, text: "{\n" + lines.joined(separator: ",\n") + "\n}\n")
    }

    private func metrics(_ exchange: HTTPExchange) {
        guard exchange.request.query != MemberSummary.query else {
            return exchange.respond(status: 200, json: pages.summary().json)
        }
        pages.refreshMetrics()
        exchange.respond(
            status: 200, fields: [HTTPField("content-type", MetricsRegistry.contentType)] + crossOrigin(exchange),
            body: pages.registry.render())
    }
}

/// A query string, its escapes left alone: the pages here know only plain words.
struct HealthQuery {
    private let pairs: [(name: Substring, value: Substring)]

    init(_ text: String) {
        pairs = text.split(separator: "&").map { pair in
            let parts = pair.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            return (parts[0], parts.count > 1 ? parts[1] : "")
        }
    }

    func has(_ name: String) -> Bool { pairs.contains { $0.name == name } }
    func values(_ name: String) -> [String] { pairs.filter { $0.name == name }.map { String($0.value) } }
}
