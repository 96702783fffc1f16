import Balancing
import Bytes
import EtcdAPI

/// Decides whether a new connection may carry requests, by querying its cluster ID on the connection itself.
///
/// The queries carry no token and change nothing. Each is sent only if the earlier ones were refused.
public struct ClusterCheck: Sendable {
    public enum Query: Sendable {
        case status
        /// It needs no user, but learners and corrupt members refuse it.
        case emptyTransaction
        /// Every Quorate member responds to it, but only over gRPC.
        case heartbeat
        /// For etcd without a JSON gateway.
        case v2Members
    }

    public enum Response: Equatable, Sendable {
        case cluster(UInt64)
        /// The server does not offer the query, or not to this proxy.
        case refused
        /// It may respond later, as a member that is starting does.
        case failed
    }

    public enum Step: Equatable, Sendable {
        case send(Query)
        case admit
        case otherCluster
        case notReady
    }

    private var remaining: ArraySlice<Query>
    private var hasFailed: Bool = false

    /// The first query is always ``Query/status``.
    public init(isGRPC: Bool) { remaining = [.emptyTransaction, isGRPC ? .heartbeat : .v2Members] }

    /// - Parameter rule: the current one, which may have changed since the connection was opened.
    public mutating func received(_ response: Response, _ rule: ClusterRule?) -> Step {
        guard let rule else { return .admit }
        if case .cluster(let id) = response { return rule.admits(id) ? .admit : .otherCluster }
        hasFailed = hasFailed || response == .failed
        // A port that refuses every query can never be identified, and still serves such paths as /version.
        return remaining.popFirst().map(Step.send) ?? (hasFailed ? .notReady : .admit)
    }
}

extension ClusterCheck.Response {
    /// - Parameter message: the gRPC response, without its prefix.
    public init(to query: ClusterCheck.Query, message: [UInt8], error: Call.MemberError?) {
        let header: ResponseHeader? =
            switch query {
            case .status: (try? StatusResponse(decoding: message))?.header
            case .heartbeat: (try? MemberHeartbeat(decoding: message))?.status.header
            case .emptyTransaction, .v2Members: (try? TxnResponse(decoding: message))?.header
            }
        self = error.map(Self.init) ?? header.map { .cluster($0.clusterId) } ?? .refused
    }

    /// - Parameter clusterField: the value of the field `X-Etcd-Cluster-ID`.
    public init(status: Int, clusterField: String?, body: [UInt8]) {
        let header: ResponseHeader? = status == 200 ? body.withUnsafeBytes(ResponseHeader.init(beginningJSON:)) : nil
        if let id = header?.clusterId ?? clusterField.flatMap({ UInt64($0, radix: 16) }) {
            self = .cluster(id)
        } else {
            self =
                Call.MemberError(status: status, body: body).map(Self.init)
                ?? (status >= 500 || status == 429 ? .failed : .refused)
        }
    }

    private init(_ error: Call.MemberError) {
        self =
            [.unimplemented, .notFound, .invalidArgument, .permissionDenied, .unauthenticated].contains(error.code)
            ? .refused : .failed
    }
}
