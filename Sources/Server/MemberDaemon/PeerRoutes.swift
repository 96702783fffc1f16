import ClientAPI
import ClusterIdentity
import HTTP
import Member
import MemberControl
import PeerTransport
import Pods
import Raft
import Rebuild
import Records

/// The table of the peer port's routes. docs/design/interfaces.md describes Quorate's additions.
final class PeerRoutes: HTTPRouter {
    private enum Handler {
        case anyone((HTTPExchange) -> Void)
        /// The request must name this cluster.
        case cluster((HTTPExchange) -> Void)
        /// It must name one of its members too, as Raft's streams do.
        case member((HTTPExchange, MemberID) -> Void)
    }

    private let table: [String: (method: String, handler: Handler)]
    private let member: LoopMember
    private let coordination: CoordinationService
    private let raft: PeerRouter
    private let common: HealthRouter
    private let pod: PodShell?
    private let sharing: SharingShell?

    /// - Parameter common: serves `/version`, the gateway and unknown paths, as on the other ports.
    init(
        _ member: LoopMember, _ settings: MemberSettings, _ transport: PeerTransport, _ network: PeerNetwork,
        _ hashes: HashRounds,
        _ restarts: RestartService, _ rebuilds: RebuildService, _ sharing: SharingShell?, _ pod: PodShell?,
        common: HealthRouter
    ) {
        let etcd = EtcdPeerService(member, behavesAsMinor: settings.behavesAs.minor)
        let coordination = CoordinationService(member: member)
        let digests = DigestService(member, settings, network, hashes)
        let seats = SeatService(member: member, network: network)
        func health(_ exchange: HTTPExchange) {
            coordination.learnZone(from: exchange.request)
            etcd.clusterHealth(exchange)
        }
        func podReport(_ exchange: HTTPExchange) {
            if let pod { exchange.respond(status: 200, json: pod.report.json) } else { common.respond(to: exchange) }
        }
        table = [
            "/members": ("GET", .anyone(etcd.members)),
            "/members/hashkv": ("GET", .anyone(etcd.hash)),
            EtcdPeerService.promotionPath: ("POST", .anyone(etcd.promote)),
            "/downgrade/enabled": ("GET", .anyone(etcd.downgradeEnabled)),
            "/leases": ("POST", .anyone(etcd.renewLease)),
            "/leases/internal": ("POST", .anyone(etcd.timeToLive)),
            // Quorate's additions.
            PeerRenewals.path: ("POST", .anyone(etcd.renewLeases)),
            ClusterHealth.path: ("GET", .anyone(health)),
            CoordinationService.promotionPath: ("POST", .member(coordination.autoPromote)),
            CoordinationService.permitPath: ("POST", .member { coordination.submit(.requestRestartPermit(for: $1), $0) }),
            CoordinationService.drainPath: ("POST", .member { exchange, _ in coordination.submit(.drain, exchange) }),
            CoordinationService.defragmentationPath: ("GET", .cluster { coordination.submit(.defragmentationTurn, $0) }),
            CoordinationService.headroomPath: ("GET", .cluster { coordination.submit(.headroom, $0) }),
            RestartRequest.peerPath: ("POST", .member { exchange, _ in restarts.respond(to: exchange, isLocal: false) }),
            RebuildReport.peerPath: ("GET", .anyone(rebuilds.respond)),
            RebuildReport.suspendPath: ("POST", .anyone(rebuilds.respond)),
            ClusterRecord.peerPath: ("GET", .cluster(sharing?.serveOffer ?? common.respond)),
            PodReport.peerPath: ("GET", .anyone(podReport)),
            PeerDigest.digestPath: ("GET", .cluster(digests.digest)),
            PeerDigest.originPath: ("GET", .cluster(digests.origin)),
            PeerDigest.checkpointPath: ("POST", .cluster(digests.checkpoint)),
            PeerDigest.databasePath: ("POST", .cluster(digests.database)),
            PeerDigest.sealedDatabasePath: ("POST", .cluster(digests.sealedDatabase)),
            HistoryReport.peerPath: ("POST", .cluster(HistoryService(member: member).respond)),
            SeatRequest.peerPath: ("POST", .member { exchange, _ in seats.forwarded(exchange) }),
            SeatService.replacementPath: ("POST", .cluster(seats.replacement)),
        ]
        (self.member, self.coordination, self.common) = (member, coordination, common)
        (self.pod, self.sharing) = (pod, sharing)
        raft = PeerRouter(transport)
    }

    /// Raft's transport is HTTP/1 only, because it takes snapshots in chunks and holds connections for its streams.
    private func isForRaft(_ request: HTTPRequest) -> Bool {
        request.version != .http2 && (request.path == "/raft" || request.path.hasPrefix("/raft/"))
    }

    func takesBodyInPieces(_ request: HTTPRequest) -> Bool {
        isForRaft(request) ? raft.takesBodyInPieces(request) : common.takesBodyInPieces(request)
    }

    func respond(to exchange: HTTPExchange) {
        let request = exchange.request
        if isForRaft(request) {
            if let sender = coordination.sender(of: request) {
                pod?.wasDialled(by: sender)
                sharing?.noteKey(of: sender, on: exchange.connection)
            }
            return raft.respond(to: exchange)
        }
        let isPromotion = request.path.hasPrefix(EtcdPeerService.promotionPath)
        guard let (method, handler) = table[isPromotion ? EtcdPeerService.promotionPath : request.path] else {
            return common.respond(to: exchange)
        }
        guard request.method == method else {
            return exchange.refuse(405, "Method Not Allowed", fields: method == "GET" ? [HTTPField("allow", method)] : [])
        }
        switch handler {
        case .anyone(let handle): handle(exchange)
        case .cluster(let handle):
            let isOwn = request.first("x-etcd-cluster-id") == MemberIdentity.text(member.port.published.status.clusterID)
            if isOwn { handle(exchange) } else { exchange.refuse(412, "cluster ID mismatch") }
        case .member(let handle):
            guard let sender = coordination.sender(of: request) else {
                return exchange.refuse(403, "the sender is not a member of this cluster")
            }
            handle(exchange, sender)
        }
        member.endBurst()
    }
}
