import Addresses
import Bytes
import EtcdClient
import HTTP
import LocalHost
import MemberControl
import Rebuild
import Records
import TLS

/// The calls to any member's client, metrics and peer ports. That member may be etcd.
extension MemberClient {
    public typealias Problem = LocalPages.Problem

    public enum Report {
        case summary(MemberSummary)
        /// From etcd, an earlier release, a proxy or a backup service.
        case metrics(MetricsPage)
        /// Such as that of a member that is starting.
        case refusal(status: Int, text: String)

        fileprivate init(_ response: HTTPResponse) {
            self =
                response.status != 200
                ? .refusal(status: response.status, text: response.text)
                : (try? JSON(parsing: response.body)).flatMap(MemberSummary.init).map(Self.summary)
                    ?? .metrics(MetricsPage(response.text))
        }

        public var summary: MemberSummary? {
            switch self {
            case .summary(let summary): summary
            case .metrics(let page): MemberSummary(page)
            case .refusal: nil
            }
        }
    }

    private static let summaryPath: String = "/metrics?" + MemberSummary.query

    public func status(at address: EndpointAddress, _ security: TLSClientSettings) -> Result<Report, Problem> {
        pages.get(address, Self.summaryPath, security).map(Report.init)
    }

    /// For counters, which a ``MemberSummary`` lacks.
    public func metrics(at address: EndpointAddress, _ security: TLSClientSettings) -> MetricsPage? {
        (try? pages.get(address, "/metrics", security).get()).flatMap { $0.status == 200 ? MetricsPage($0.text) : nil }
    }

    /// Of the members that respond at the first of their client URLs. They are queried at the same time.
    public func expiringClients(at members: [[String]], _ security: TLSClientSettings) -> [String: Int64] {
        members.compactMap { try? $0.first.map { try EndpointAddress(parsing: $0) } }.map {
            pages.begin($0, Self.summaryPath, security)
        }
        .compactMap { try? Report($0().get()).summary }.reduce(into: [:]) { $0.merge($1.expiringClients, uniquingKeysWith: min) }
    }

    public enum Check: String {
        case health = "/health"
        case healthWithFullQuota = "/health?exclude=NOSPACE"
        case readiness = "/readyz"
        case readinessOfLearner = "/readyz?exclude=non_learner"
    }

    /// The text of the response if the check fails, and nil if it succeeds.
    public func failure(of check: Check, at address: EndpointAddress, _ security: TLSClientSettings) -> Result<String?, Problem> {
        pages.get(address, check.rawValue, security).map { $0.status == 200 ? nil : $0.text }
    }

    /// Why a member's `/health` fails, or nil if it succeeds. It needs no login, and unlike `/readyz` and the metrics it reports
    /// alarms in every release of etcd.
    public func healthFailure(_ address: EndpointAddress, _ security: TLSClientSettings) -> String? {
        switch pages.get(address, Check.health.rawValue, security) {
        case .failure(let problem): return problem.reason
        case .success(let response):
            guard response.status != 200 else { return nil }
            let reason: String = (try? JSON(parsing: response.text))?["reason"]?.string ?? ""
            return reason.isEmpty ? "HTTP status \(response.status)" : reason
        }
    }

    /// The membership as that member knows it; nil if it responds with anything else, as it does while it starts.
    public func members(atPeer address: EndpointAddress, _ security: TLSClientSettings) -> Result<[MemberRecord]?, Problem> {
        pages.get(address, "/members", security).map { $0.status == 200 ? try? MemberRecord.list(decodingJSON: $0.body) : nil }
    }

    /// Whether that member has revoked this key, because its host was removed.
    public func reportsRemoval(atPeer address: EndpointAddress, _ security: TLSClientSettings) -> Bool {
        (try? pages.get(address, "/version", security).get())?.status == 410
    }

    /// Sends the request, and returns a function that waits for the response. Without a request, nothing is changed.
    public func beginSuspension(_ request: SuspendRequest?, atPeer address: EndpointAddress, _ security: TLSClientSettings)
        -> () -> Result<RebuildResponse, Problem>
    {
        let wait: () -> Result<HTTPResponse, Problem> = pages.begin(
            address, RebuildReport.suspendPath, security, body: (request?.json ?? .object([])).bytes())
        return { wait().map { RebuildResponse(status: $0.status, body: $0.body) } }
    }

    /// Whether the member's release has `recover` and `move`; nil if it does not respond.
    public func supportsSuspension(atPeer address: EndpointAddress, _ security: TLSClientSettings) -> Bool? {
        (try? pages.begin(address, RebuildReport.suspendPath, security, body: Array("{}".utf8))().get()).map { $0.status != 404 }
    }

    public func rebuildReport(atPeer address: EndpointAddress, _ security: TLSClientSettings) -> RebuildReport? {
        try? RebuildReport(JSON(parsing: pages.get(address, RebuildReport.peerPath, security).get().body))
    }

    /// No certificate is needed: a process that rejects the connection has responded too.
    public func responding(among members: [MemberRecord]) -> [MemberRecord] {
        let pending: [[() -> Result<HTTPResponse, Problem>]] = members.map {
            $0.peerURLs.compactMap { try? EndpointAddress(parsing: $0) }.map { pages.begin($0, "/version", TLSClientSettings()) }
        }
        return zip(members, pending).filter { _, attempts in
            attempts.map { wait in if case .failure(let problem) = wait() { problem.isRejection } else { true } }.contains(true)
        }.map(\.0)
    }
}
