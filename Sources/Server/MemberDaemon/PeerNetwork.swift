import Bytes
import HTTP
import Member
import NIOCore
import PeerTransport
import Polling
import Records
import StateMachine
import TLS
import Telemetry

/// The event loop that all traffic between members has to itself, and a client for plain requests on it. There before the member
/// is, because a joining one has to ask who it is.
final class PeerNetwork: Sendable {
    /// A member that is founded asks for no longer than this whether it has served before (etcd asks for a second).
    private static let foundingTimeout = Duration.seconds(1)
    private static let joiningTimeout = Duration.seconds(10)
    private static let versionTimeout = Duration.seconds(2)

    let group = PollingEventLoopGroup(name: "peers", errandStack: Member.stackForLightTurns)
    let client: PeerHTTPClient
    /// A digest covers all data, which may have to come from the disk. This allows for a full quota at 10 MiB/s: a scattered file on a busy volume.
    let digestTimeout: Duration
    private let log: Log

    /// `localAddress`: that connections to other members come from, or nil for the system's choice.
    init(_ tls: MemberTLS, localAddress: String?, quota: Int64?, _ log: Log) {
        digestTimeout = .seconds(min(max(120, (quota ?? .max) / (10 << 20)), 3600))
        self.log = log
        let address = localAddress.flatMap { try? SocketAddress(ipAddress: $0, port: 0) }
        client = PeerHTTPClient(eventLoop: group.next(), localAddress: address) { channel, name in
            try channel.pipeline.syncOperations.addHandler(tls.peerDialer().makeHandler(host: name))
        }
    }

    var eventLoop: any EventLoop { client.eventLoop }

    func stop() {
        client.close()
        try? group.syncShutdownGracefully()
    }

    // MARK: before the member runs; these wait

    /// The first answer to who belongs to the cluster, nil without any. The URLs are tried in order.
    func runningCluster(_ urls: [String], isFounding: Bool) -> RunningCluster? {
        for url in urls {
            let timeout = isFounding ? PeerNetwork.foundingTimeout : PeerNetwork.joiningTimeout
            do {
                let answer = try client.request(PeerRequest("GET", url: url + "/members", timeout: timeout)).wait()
                let cluster = try RunningCluster(decodingJSON: answer.body, header: answer.first("x-etcd-cluster-id"))
                if !cluster.members.isEmpty { return cluster }
            } catch {
                guard !isFounding else { continue }
                log.warn("failed to get cluster response", ["address": .string(url + "/members"), "error": .error(error)])
            }
        }
        return nil
    }

    /// The answers of those that answer.
    func versions(of members: [MemberRecord]) -> [PeerVersions] {
        members.map { version(of: $0) }.compactMap { try? $0.wait() }
    }

    // MARK: any time

    /// What a member says of its release, under the first of its URLs that answers.
    func version(of member: MemberRecord) -> EventLoopFuture<PeerVersions> {
        request("GET", "/version", to: member, timeout: Self.versionTimeout).flatMapThrowing {
            guard $0.status == 200 else { throw RepairProblem(reason: $0.summary) }
            return try PeerVersions(decodingJSON: $0.body)
        }
    }

    /// The cluster of the process that responds at the member's URLs.
    func clusterID(of member: MemberRecord) -> EventLoopFuture<UInt64> {
        request("GET", "/members", to: member, timeout: Self.versionTimeout).flatMapThrowing {
            try RunningCluster(decodingJSON: $0.body, header: $0.first("x-etcd-cluster-id")).id
        }
    }

    /// Tries the member's URLs in order; see ``PeerHTTPClient/request(toAnyOf:_:)`` for when a request is resent.
    func request(
        _ method: String, _ path: String, to member: MemberRecord, _ fields: [HTTPField] = [], body: [UInt8] = [],
        timeout: Duration, isIdempotent: Bool = true
    ) -> EventLoopFuture<HTTPResponse> {
        client.request(toAnyOf: member.peerURLs[...]) { url in
            PeerRequest(method, url: url + path, fields: fields, body: body, timeout: timeout, isIdempotent: isIdempotent)
        }
    }
}

extension HTTPField {
    static func clusterID(_ id: UInt64) -> HTTPField { HTTPField("x-etcd-cluster-id", MemberIdentity.text(id)) }
}
