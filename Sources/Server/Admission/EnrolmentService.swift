import Bytes
import ClientAPI
import ClusterIdentity
import Configuration
import Enrolment
import Formation
import HTTP
import LinuxHost
import Member
import NIOCore
import Rebuild
import Synchronization
import TLS
import Telemetry

/// Serves enrolment connections on the client port. One for all event loops.
public final class EnrolmentService: Sendable {
    private static let refusals: LinePace = LinePace(every: .seconds(1))

    private let settings: RunningSettings<MemberConfiguration>
    private let audit: @Sendable (AuditedAction) -> Void
    private let log: Log
    private let revocation: RevocationGuard
    private let hostKeys: any HostKeyRegistry
    private let outages: ClusterOutages
    private let rotation: MemberRotation
    private let limiter: Mutex<EnrolmentLimiter> = Mutex(EnrolmentLimiter())
    /// Held during a member's join or a step of a rotation. Others retry.
    private let joining: Mutex<Void> = Mutex(())

    /// nil for a member that was configured by hand.
    public init?(
        _ settings: RunningSettings<MemberConfiguration>,
        _ revocation: RevocationGuard?, _ hostKeys: (any HostKeyRegistry)?, _ log: Log,
        audit: @escaping @Sendable (AuditedAction) -> Void,
        announceSuccessor: @escaping @Sendable (String) -> Void
    ) {
        guard let revocation, let hostKeys else { return nil }
        let configuration: MemberConfiguration = settings.current
        (self.revocation, self.hostKeys) = (revocation, hostKeys)
        (self.settings, self.audit) = (settings, audit)
        self.log = log
        outages = ClusterOutages(configuration)
        rotation = MemberRotation(configuration, revocation, log, announce: announceSuccessor)
    }

    /// For the event loop of the link.
    public func router(_ link: LoopMember) -> any HTTPRouter { Router(self, link) }

    private final class Router: HTTPRouter {
        private let service: EnrolmentService
        private let link: LoopMember

        init(_ service: EnrolmentService, _ link: LoopMember) {
            self.service = service
            self.link = link
        }

        func respond(to exchange: HTTPExchange) { service.respond(to: exchange, link) }
    }

    private func respond(to exchange: HTTPExchange, _ link: LoopMember) {
        let (request, connection) = (exchange.request, exchange.connection)
        guard let peer = connection.identity as? EnrolmentPeer, request.method == "POST",
            let route = EnrolmentRoute(rawValue: request.path),
            let body = try? JSON(parsing: request.body)
        else { return exchange.respond(status: 404, error: "not an enrolment request") }
        let (eventLoop, remote) = (connection.eventLoop, connection.peerDescription)
        let source: String = peer.source(at: remote)
        guard limiter.withLock({ $0.begin(from: source, isMember: peer.isMember, now: eventLoop.now.uptimeNanoseconds) }) else {
            return exchange.respond(status: 429, error: "too many enrolment requests")
        }
        let control = MembershipControl(link, on: eventLoop)
        let proof: String? = request.fields.first { $0.name == EnrolmentClient.proofField }?.value
        let isRunning = exchange.respondLater { [self] in
            defer { limiter.withLock { $0.finish() } }
            do {
                let response: JSON = try serve(route, body, peer, proof: proof, control, eventLoop)
                let refusal: String? = response["refusal"]?.string
                record(route, body, peer, from: remote, error: refusal)
                if route == .proxy || route == .secret && refusal == nil { limiter.withLock { $0.forgive(source) } }
                return response
            } catch {
                if (error as? EnrolmentError)?.kind != .busy { record(route, body, peer, from: remote, error: "\(error)") }
                if (error as? EnrolmentError)?.kind != .busy, Self.refusals.next() != nil {
                    log.warn("refused an enrolment request", ["remote-addr": .string(remote), "error": .error(error)])
                }
                throw error
            }
        }
        if !isRunning { limiter.withLock { $0.finish() } }
    }

    private func record(_ route: EnrolmentRoute, _ body: JSON, _ peer: EnrolmentPeer, from address: String, error: String?) {
        let method: String
        switch route {
        case .member: method = "JoinMember"
        case .withdraw: method = "Withdraw"
        case .proxy: method = "JoinProxy"
        case .renew: method = "RenewProxy"
        case .rotate: method = "RotateCA"
        // The join that follows a success is recorded.
        case .secret where error != nil: method = "ProveSecret"
        case .authorities, .report, .holders, .rotation, .secret: return
        }
        let name: String = body["name"]?.string ?? peer.certificate.unit
        let details: [String: String] = ["name": name, "replaces": body.text(of: "replaces")].filter { !$1.isEmpty }
        var action: AuditedAction = AuditedAction("Enrolment/" + method, details, error: error)
        // Anybody can make a certificate that the CA has not signed.
        (action.address, action.certificate) = (address, peer.rejection == nil ? peer.certificate.identity.commonName : "")
        audit(action)
    }

    private func serve(
        _ route: EnrolmentRoute, _ body: JSON, _ peer: EnrolmentPeer, proof: String?, _ control: MembershipControl,
        _ eventLoop: any EventLoop
    ) throws -> JSON {
        // These routes grant nothing for the key.
        if ![.authorities, .secret, .withdraw].contains(route), revocation.isRevoked(key: peer.certificate.publicKeyHash) {
            throw EnrolmentError.revokedKey
        }
        let configuration: MemberConfiguration = settings.current
        let secrets = SecretAdmission(configuration: configuration, control: control, revoked: revocation.revocations.names)
        let members = MemberAdmission(
            configuration: configuration, control: control, secrets: secrets, hostKeys: hostKeys, eventLoop: eventLoop, log: log)
        let proxies = ProxyAdmission(configuration: configuration, status: control.status, rotation: rotation, log: log)
        switch route {
        case .authorities:
            let pki = PKIDirectory(configuration.pkiDirectory)
            let file = pki.issuesCertificates ? pki.bundleFile(.client) : configuration.clientSecurity.trustedAuthorityFile
            // Reencoded, because the file may hold more than certificates.
            let bundle: String = try CertificateDetails.all(inFile: file).map(\.pem).joined()
            let lineage: [UInt64]? =
                body["lineage"]?.bool == true ? pki.record { _ in }.predecessors + [control.status.clusterID] : nil
            return .presentFields([
                "ca": .string(bundle), "time": .string(String(SystemClock.wallSeconds())),
                "successor": .string(rotation.successor), "lineage": lineage.map(JSON.ids),
            ])
        case .secret: return try secrets.serve(SecretExchange(body, proof: proof, binding: peer.channelBinding))
        case .proxy: return try proxies.admit(ProxyJoinRequest(body), from: peer).json
        case .renew: return try proxies.renew(for: peer, outages).json
        case .report:
            if let rejection = peer.rejection { throw EnrolmentError(rejection) }
            if let holder = Holder(peer.certificate.identity) { try revocation.revocations.requireAbsent(holder.name) }
            let status = control.status
            return MemberReport(
                name: configuration.name, others: status.membership.members.filter { $0.id != status.memberID }.map(\.clientURLs),
                settings: SharedSettings(configuration: configuration).comparable, outages: outages.own
            ).json
        case .holders:
            try requireMember(peer, to: "list the holders of certificates")
            guard body["connected"]?.bool == true else { return revocation.report(listsConnected: false).json }
            let pki: PKIDirectory = PKIDirectory(configuration.pkiDirectory)
            var report: HolderReport = revocation.report(listsConnected: true)
            report.key = pki.memberKeyFingerprint
            report.stage = (try? pki.rotation())?.stage ?? .unaware
            report.policy = (try? pki.storedRecord())?.policy?.json ?? .null
            return report.json
        case .rotation:
            try requireMember(peer, to: "replace the CAs")
            return try rotation.report(listsUsers: body["users"]?.bool == true).json
        case .rotate:
            try requireMember(peer, to: "replace the CAs")
            return try alone {
                try rotation.perform(body, from: peer)
                return .object([])
            }
        case .member:
            let request = try MemberJoinRequest(body)
            guard request.copiesAllSettings || revocation.revocations.names.isEmpty else {
                throw EnrolmentError("this cluster has revoked names, which the joining host's release would accept: upgrade it")
            }
            return try alone { try members.admit(request, from: peer).json }
        case .withdraw:
            return try alone {
                try members.withdraw(Withdrawal(body), from: peer)
                return .object([])
            }
        }
    }

    private func requireMember(_ peer: EnrolmentPeer, to action: String) throws(EnrolmentError) {
        if let rejection = peer.rejection { throw EnrolmentError(rejection) }
        guard peer.isMember else {
            throw EnrolmentError("only a member may \(action)")
        }
    }

    private func alone(_ work: () throws -> JSON) throws -> JSON {
        guard let result = try joining.withLockIfAvailable({ _ in try work() }) else {
            throw EnrolmentError("another member is joining", .busy)
        }
        return result
    }
}
