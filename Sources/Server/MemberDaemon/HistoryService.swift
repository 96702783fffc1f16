import ClientAPI
import HTTP
import Member
import NIOCore
import Records
import StateMachine

/// The peer route by which members compare their histories.
struct HistoryService {
    let member: LoopMember

    func respond(to exchange: HTTPExchange) {
        guard let other = HistoryReport(decodingJSON: exchange.request.body) else {
            return exchange.respond(status: 400, text: "invalid report\n")
        }
        member.submit(.history(other)) { answer in
            guard case .history(let own) = answer else { return exchange.respond(status: 503, text: "no quorum has responded\n") }
            exchange.respond(status: 200, text: String(decoding: own.json, as: UTF8.self))
        }
    }
}

extension PeerNetwork {
    /// Allows for a new TLS connection and a round of heartbeats between distant members.
    private static let historyTimeout: Duration = .seconds(4)

    /// To be called on the event loop. From etcd and earlier releases, the list of members stands in for the report.
    func history(of peer: MemberRecord, _ own: HistoryReport, cluster: UInt64, _ done: @escaping LoopMember.Completion) {
        request(
            "POST", HistoryReport.peerPath, to: peer, [.clusterID(cluster)], body: own.requestBody, timeout: Self.historyTimeout
        )
        .flatMap { [self] response -> EventLoopFuture<HistoryReport?> in
            guard response.status == 404 else { return eventLoop.makeSucceededFuture(HistoryReport(decodingJSON: response.body)) }
            return request("GET", "/members", to: peer, timeout: Self.historyTimeout).flatMapThrowing { list in
                let running = try RunningCluster(decodingJSON: list.body, header: list.first("x-etcd-cluster-id"))
                return running.id == cluster ? HistoryReport(member: peer.id, members: running.members) : nil
            }
        }
        .assumeIsolated().whenComplete { done((try? $0.get()).map(MemberAnswer.history) ?? .refused(.timeout)) }
    }
}
