import Bytes
import ClientAPI
import HTTP
import Host
import LinuxHost
import Member
import NIOCore
import PeerTransport
import Raft
import Records
import Telemetry

/// The member's side of `quorate restart`: holds a requested restart until it is safe. Confined to the peers' event loop.
final class RestartService {
    private static let forwardingTimeout: Duration = .seconds(5)

    private let daemon: MemberDaemon
    private let member: MemberThread
    private let link: LoopMember
    private let network: PeerNetwork
    private let identity: [HTTPField]
    private let instance: String = String(SystemRandom.number(), radix: 16)
    /// An attempt is under way, or has succeeded.
    private var isAttempting: Bool = false

    init(_ daemon: MemberDaemon, _ member: MemberThread, _ link: LoopMember, _ network: PeerNetwork, _ settings: MemberSettings) {
        self.daemon = daemon
        self.member = member
        self.link = link
        self.network = network
        identity = CoordinationRouter.identity(settings)
    }

    // MARK: requests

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
        case .status: break
        case .cancel: cancel()
        case .restart, .force:
            return validate { [self] problem in
                if let problem { return exchange.respond(status: 409, error: problem) }
                if member.pending.restart == nil { wait(for: .permit) }
                exchange.respond(status: 200, json: status.json)
                if request.action == .force { daemon.beginRestart() } else { poll() }
            }
        }
        exchange.respond(status: 200, json: status.json)
    }

    private var status: RestartStatus {
        let own = member.published.status
        var status = RestartStatus(instance: instance, name: daemon.configuration.name)
        status.pending = member.pending.restart?.text
        status.isReady = own.isReady && own.hold == nil && own.hasLeader
        status.interruptsService = !own.isLearner && !member.clusterHealth(own).canSurviveRestart
        status.leader = own.leader
        status.members = own.membership.members.map { RestartStatus.Peer(id: $0.id, name: own.name(of: $0.id)) }
        return status
    }

    private func forward(_ request: RestartRequest, _ exchange: HTTPExchange) {
        guard let target = member.published.status.membership.members.first(where: { $0.id == request.member }) else {
            return exchange.respond(status: 409, error: "it is not a member of this cluster")
        }
        network.ask(
            target.peerURLs[...], path: RestartRequest.peerPath, method: "POST", body: request.json.bytes(), fields: identity,
            timeout: Self.forwardingTimeout, isIdempotent: true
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

    private func cancel() {
        guard member.pending.restart != nil else { return }
        member.pending.restart = nil
        daemon.log.info("the pending restart was canceled")
    }

    // MARK: attempts

    /// To be called once a second.
    func poll() {
        guard !isAttempting, let obstacle = member.pending.restart else { return }
        isAttempting = true
        // A permit lowers the cluster's failure tolerance, so a member that cannot use one requests none.
        guard obstacle == .configuration else { return requestPermit() }
        validate { [self] problem in problem == nil ? requestPermit() : retry(after: .configuration) }
    }

    private func requestPermit() {
        let own = member.published.status
        let requestedAt = SystemClock.now()
        guard member.clusterHealth(own).canSurviveRestart else { return usePermit(requestedAt) }
        link.submitToLeader(.restartPermit(own.memberID), until: .now()) { [self] answer in
            switch answer {
            case .done: usePermit(requestedAt)
            case .deferred(.unsupported): awaitTurn(of: own.memberID)
            case .deferred(let obstacle): retry(after: obstacle)
            default: retry(after: .noLeader)
            }
        }
        link.endBurst()
    }

    private func awaitTurn(of id: MemberID) {
        let requestedAt = SystemClock.now()
        link.submitToLeader(.clusterHealth, until: .now()) { [self] answer in
            guard case .clusterHealth(let health) = answer else { return retry(after: .noLeader) }
            let seconds = UInt64(SystemClock.wallSeconds())
            if let obstacle = RestartTurns.obstacle(for: id, health, unixSeconds: seconds) { return retry(after: obstacle) }
            usePermit(requestedAt)
        }
    }

    /// The configuration may have changed while the restart was pending.
    private func usePermit(_ requestedAt: Instant) {
        validate { [self] problem in
            if let problem {
                daemon.log.error("cannot restart", ["error": .string(problem)])
                return retry(after: .configuration)
            }
            guard member.pending.restart != nil else { return retry(after: .permit) }
            link.submit(.useRestartPermit(requestedAt: requestedAt)) { [self] answer in
                guard case .done = answer else { return retry(after: .permit) }
                if status.interruptsService {
                    daemon.log.warn("with fewer than three voters, the cluster is unavailable during this restart")
                }
                daemon.beginRestart()
            }
        }
    }

    private func retry(after obstacle: Obstacle) {
        isAttempting = false
        if member.pending.restart != nil { wait(for: obstacle) }
    }

    private func wait(for obstacle: Obstacle) {
        guard member.pending.restart != obstacle else { return }
        member.pending.restart = obstacle
        daemon.log.info("a restart is pending", ["reason": .string(obstacle.text)])
    }

    /// Calls `done` with the reason why the next start would fail, or nil.
    private func validate(_ done: @escaping (String?) -> Void) {
        member.background(on: network.eventLoop) { [daemon] in daemon.whyNextStartFails() }.assumeIsolated().whenComplete {
            [link] result in
            switch result {
            case .success(let problem): done(problem)
            case .failure(let error): done("\(error)")
            }
            link.endBurst()
        }
    }
}
