import Activity
import Bytes
import ClientAPI
import HTTP
import LinuxHost
import Member
import MemberControl
import NIOCore
import PeerTransport
import Raft
import Records
import Telemetry

/// Serves the requests of `quorate restart`. The member itself decides when to restart. Confined to the peers' event loop.
final class RestartService {
    private static let forwardingTimeout: Duration = .seconds(5)

    private let name: String
    private let ending: MemberEnding
    private let audit: AuditLog
    private let log: Log
    private let member: MemberThread
    private let link: LoopMember
    private let network: PeerNetwork
    private let identity: [HTTPField]
    private let instance: String = String(SystemRandom.number(), radix: 16)
    /// A forced restart bypasses the member, which may be waiting for its disk.
    private var isForced: Bool = false

    init(
        name: String, _ ending: MemberEnding, _ audit: AuditLog, _ log: Log, _ member: MemberThread, _ link: LoopMember,
        _ network: PeerNetwork, _ settings: MemberSettings
    ) {
        (self.name, self.ending, self.audit, self.log) = (name, ending, audit, log)
        self.member = member
        self.link = link
        self.network = network
        identity = CoordinationService.identity(settings)
    }

    /// - Parameter isLocal: the request came over the control socket, and not from another member.
    func respond(to exchange: HTTPExchange, isLocal: Bool) {
        guard let request = RestartRequest(decodingJSON: exchange.request.body) else {
            return exchange.respond(status: 400, error: "invalid restart request")
        }
        let isForOther = request.member != nil && request.member != member.published.status.memberID
        guard isLocal || (!isForOther && request.action != .force) else {
            return exchange.respond(status: 403, error: "this request is accepted only from the member's own host")
        }
        if isForOther { return forward(request, exchange) }
        switch request.instance == instance ? request.action : .status {
        case .status: exchange.respond(status: 200, json: status.json)
        case .cancel:
            record(request, exchange)
            submit(.cancelRestart, exchange)
        case .restart, .force:
            validate { [self] problem in
                record(request, exchange, error: problem)
                if let problem { return exchange.respond(status: 409, error: problem) }
                guard request.action == .force else { return submit(.restart, exchange) }
                isForced = true
                exchange.respond(status: 200, json: status.json)
                ending.restartOnRequest()
            }
        }
    }

    private func record(_ request: RestartRequest, _ exchange: HTTPExchange, error: String? = nil) {
        audit.record(
            AuditedAction("Member/Restart", ["action": request.action.rawValue], from: exchange, error: error))
    }

    private func submit(_ command: MemberCommand, _ exchange: HTTPExchange) {
        link.submit(command) { [self] answer in
            guard case .done = answer else { return exchange.respond(status: 503, error: "it is waiting for its disk") }
            exchange.respond(status: 200, json: status.json)
        }
        link.endBurst()
    }

    private var status: RestartStatus {
        let own = member.published.status
        var status = RestartStatus(instance: instance, name: name)
        status.pending = (own.pendingRestart ?? (isForced ? .permit : nil))?.text
        status.isReady = own.isReady && own.hold == nil && own.hasLeader
        status.interruptsService = own.restartInterruptsService
        status.leader = own.leader
        status.members = own.membership.members.map {
            RestartStatus.Peer(id: $0.id, name: own.name(of: $0.id), isStandby: $0.isStandby)
        }
        return status
    }

    private func forward(_ request: RestartRequest, _ exchange: HTTPExchange) {
        guard let target = member.published.status.membership.members.first(where: { $0.id == request.member }) else {
            return exchange.respond(status: 409, error: "it is not a member of this cluster")
        }
        network.request(
            "POST", RestartRequest.peerPath, to: target, identity, body: request.json.bytes(), timeout: Self.forwardingTimeout
        ).assumeIsolated().whenComplete { result in
            switch result {
            case .success(let response) where response.status == 404:
                exchange.respond(status: 409, error: "it runs etcd or an earlier release of Quorate")
            case .success(let response) where response.status == 200 || response.status == 409:
                exchange.respond(status: response.status, body: response.body)
            case .success(let response): exchange.respond(status: 503, error: "its peer URL returned status \(response.status)")
            case .failure(let error): exchange.respond(status: 503, error: "\(error)")
            }
        }
    }

    /// Logs an invalid configuration once, and not at every attempt.
    func validateForRestart(_ respond: @escaping LoopMember.Completion) {
        validate { [self] problem in
            if let problem, member.published.status.pendingRestart != .configuration {
                log.error("cannot restart", ["error": .string(problem)])
            }
            respond(problem == nil ? .done : .deferred(.configuration))
        }
    }

    /// Calls `done` with the reason why the next start would fail, or nil.
    private func validate(_ done: @escaping (String?) -> Void) {
        member.background(on: network.eventLoop) { [ending, member] in
            ending.restarter.whyNextStartFails(member.published.status)
        }.assumeIsolated()
            .whenComplete {
                result in
                switch result {
                case .success(let problem): done(problem)
                case .failure(let error): done("\(error)")
                }
            }
    }
}
