import Activity
import Admission
import Bytes
import ClientAPI
import ClusterIdentity
import Configuration
import Daemon
import Enrolment
import HTTP
import LinuxHost
import Member
import MemberControl
import Rebuild
import Records
import Telemetry

/// What this host's operators may tell the running member: HTTP with JSON, over a ``LocalSocket``.
///
/// It takes names of things that the member knows, and never an address or a file.
///
/// - `GET /v1/member` answers `{"name":…,"id":…}`.
/// - `POST /v1/repair` takes `{"member":…,"from":…,"token":…}`, the last two if there is something to say. It answers when the repair is over:
///   `{"source":…,"kept":…,"confirmed":…}`, or `{}` where there was nothing to repair.
/// - `POST /v1/members` and `/v1/leave`: see ``MembershipRoutes``.
/// - `POST /v1/restart` takes a ``RestartRequest`` and returns a ``RestartStatus``.
/// - `POST /v1/rebuild` may take a ``SuspendRequest``, and returns a ``RebuildReport``. `/v1/learner`: see ``LearnerRoute``.
/// - `POST /v1/access` returns an ``AccessSummary``.
/// - `POST /v1/audit` takes an ``AuditedAction`` of a command, for the log and the audit log.
/// - `POST /v1/revoke` takes a ``RevocationRequest``, and responds once the names are durable.
/// - `GET /v1/settings` returns ``PendingSettings``.
///
/// A refusal is `{"error":…}`.
final class ControlRouter: HTTPRouter {
    private let member: LoopMember
    private let restarts: RestartService
    private let rebuilds: RebuildService
    private let name: String
    private let sharing: SharingShell?
    private let settings: SettingsPage
    private let audit: AuditLog
    private let log: Log
    private let secret: String?

    init(
        _ member: LoopMember, name: String, _ restarts: RestartService, _ rebuilds: RebuildService, _ sharing: SharingShell?,
        _ settings: SettingsPage, _ audit: AuditLog, _ log: Log, secret: String?
    ) {
        self.rebuilds = rebuilds
        self.restarts = restarts
        self.secret = secret
        self.member = member
        (self.name, self.sharing, self.settings, self.audit, self.log) = (name, sharing, settings, audit, log)
    }

    func respond(to exchange: HTTPExchange) {
        let request = exchange.request
        guard isAuthorized(request) else {
            return exchange.respond(status: 403, error: "the request is missing the secret from the data directory")
        }
        switch (request.method, request.path) {
        case ("GET", "/v1/member"):
            let id = MemberIdentity.text(member.published.status.memberID)
            exchange.respond(status: 200, json: JSON(["name": .string(name), "id": .string(id)]))
        case ("POST", "/v1/repair"): repair(exchange)
        case ("POST", "/v1/members"): MembershipRoutes.list(exchange, member)
        case ("POST", "/v1/leave"): MembershipRoutes.leave(exchange, member)
        case ("POST", RestartRequest.controlPath): restarts.respond(to: exchange, isLocal: true)
        case ("POST", RebuildReport.controlPath): rebuilds.respond(to: exchange)
        case ("POST", AccessSummary.controlPath):
            exchange.respond(status: 200, json: AccessSummary(member.published.status.authentication).json)
        case ("POST", AuditedAction.controlPath): recordCommand(exchange)
        case ("POST", "/v1/learner"): LearnerRoute.add(exchange, member)
        case ("POST", RevocationRequest.controlPath) where sharing != nil: sharing?.revoke(exchange)
        case ("GET", PendingSettings.path): settings.respond(to: exchange)
        default: exchange.respond(status: 404, error: "this member does not support \(request.method) \(request.path)")
        }
        member.endBurst()
    }

    /// Compares in constant time.
    private func isAuthorized(_ request: HTTPRequest) -> Bool {
        guard let expected = secret?.utf8 else { return true }
        let given = (request.first(LocalSocket.secretField) ?? "").utf8
        return given.count == expected.count && zip(given, expected).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }

    private func recordCommand(_ exchange: HTTPExchange) {
        guard let action = (try? JSON(parsing: exchange.request.body)).flatMap(AuditedAction.init(request:)) else {
            return exchange.respond(status: 400, error: "the request does not describe a command")
        }
        audit.record(action)
        log.info(
            "an administrative command ran on this host",
            ["command": .string(action.method), "user": .string(action.user), "succeeded": .bool(action.error == nil)])
        exchange.respond(status: 200, json: .object([]))
    }

    private func repair(_ exchange: HTTPExchange) {
        guard let body = try? JSON(parsing: exchange.request.body), let target = body["member"]?.string else {
            return exchange.respond(status: 400, error: "the member to repair is not specified")
        }
        let id = MemberIdentity.text(member.published.status.memberID)
        guard target == name || target == id else {
            return exchange.respond(
                status: 409, error: "this host's member is \(name), not \(target): run this on the host of \(target)")
        }
        member.submit(.repair(from: body["from"]?.string, token: body["token"]?.string ?? "")) {
            [audit] end in
            let error: String? =
                switch end {
                case .repairEnded(.failed(let reason)): reason
                case .refused(let error): error.message
                default: nil
                }
            audit.record(
                AuditedAction("Member/Repair", body["from"]?.string.map { ["from": $0] } ?? [:], from: exchange, error: error))
            guard exchange.isOpen else { return }
            switch end {
            case .repairEnded(.done(let source, let kept, let isConfirmed)):
                let json = JSON([
                    "source": .string(source), "kept": kept.map(JSON.string) ?? .null, "confirmed": .bool(isConfirmed),
                ])
                exchange.respond(status: 200, json: json)
            case .repairEnded(.notNeeded): exchange.respond(status: 200, json: .object([]))
            case .repairEnded(.failed(let reason)): exchange.respond(status: 409, error: reason)
            case .refused(let error): exchange.respond(status: 503, error: error.message)
            default: exchange.respond(status: 500, error: "unexpected response from the member")
            }
        }
    }
}

extension AuditedAction {
    /// For a request to the control socket or the peer port.
    init(_ method: String, _ details: [String: String] = [:], from exchange: HTTPExchange, error: String? = nil) {
        self.init(method, details, error: error)
        certificate = MemberTLS.commonName(exchange.connection) ?? ""
        if exchange.connection.host != "unix" { address = exchange.connection.peerDescription }
    }
}
