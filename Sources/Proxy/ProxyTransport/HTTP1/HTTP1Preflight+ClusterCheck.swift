import Addresses
import Balancing
import Forwarding
import HTTP
import NIOCore

// The I/O of a ``ClusterCheck`` on a new HTTP/1.1 connection.
extension HTTP1Preflight {
    /// - Parameter onClosingServer: Is called if the server closes the connection after its response.
    static func checkCluster(
        on channel: any Channel, to id: EndpointID, _ address: EndpointAddress, _ balancer: LoopBalancer,
        onClosingServer: @escaping () -> Void
    ) throws {
        var check = ClusterCheck(isGRPC: false)
        try add(to: channel, first: request(.status, address)) { response, keepsAlive in
            guard keepsAlive else {
                onClosingServer()
                return .close
            }
            let field: String? = response.fields.first { $0.name == "x-etcd-cluster-id" }?.value
            switch balancer.advance(&check, of: id, by: .init(status: response.status, clusterField: field, body: response.body))
            {
            case .send(let query): return .send(request(query, address))
            case .admit: return .proceed
            case .otherCluster, .notReady: return .close
            }
        }
    }

    private static func request(_ query: ClusterCheck.Query, _ address: EndpointAddress) -> HTTP1ClientRequest {
        let fields: [HTTPField] = [
            HTTPField("host", address.requestAuthority), HTTPField("user-agent", "quorate"),
        ]
        guard query != .v2Members else { return HTTP1ClientRequest("GET", "/v2/members", fields: fields) }
        return HTTP1ClientRequest(
            "POST", query == .status ? "/v3/maintenance/status" : "/v3/kv/txn",
            fields: fields + [.jsonContent, HTTPField("content-length", "2")], body: Array("{}".utf8))
    }
}
