import Bytes
import EtcdAPI
import HTTP
import MVCC
import Member
import Records

/// The handlers of etcd's own routes on the peer port, and of batched renewals. `PeerRoutes` has checked the method.
public final class EtcdPeerService {
    public static let promotionPath: String = "/members/promote/"

    private let member: LoopMember
    private let behavesAsMinor: Int

    public init(_ member: LoopMember, behavesAsMinor: Int) {
        self.member = member
        self.behavesAsMinor = behavesAsMinor
    }

    public func members(_ exchange: HTTPExchange) { respond(member.published.status.membership.members, exchange) }

    public func downgradeEnabled(_ exchange: HTTPExchange) {
        let isEnabled = member.published.status.membership.downgrade?.isEnabled ?? false
        exchange.respond(status: 200, fields: [HTTPField("content-type", "text/plain")], text: "\(isEnabled)")
    }

    public func renewLease(_ exchange: HTTPExchange) {
        guard let request = try? LeaseKeepAliveRequest(decoding: exchange.request.body) else { return refuseMalformed(exchange) }
        submit(.renewLease(request.id), exchange) { answer in
            guard case .leaseRenewed(let ttl) = answer else { return nil }
            return LeaseKeepAliveResponse(id: request.id, ttl: ttl).encoded()
        }
    }

    public func timeToLive(_ exchange: HTTPExchange) {
        guard let request = (try? LeaseInternalRequest(decoding: exchange.request.body))?.leaseTimeToLiveRequest else {
            return refuseMalformed(exchange)
        }
        submit(.leaseTimeToLive(request.id, keys: request.keys), exchange) { answer in
            guard case .leaseTimes(let remaining, let granted, let keys) = answer else { return nil }
            let times = LeaseTimeToLiveResponse(
                header: ResponseHeader(), id: request.id, ttl: remaining, grantedTTL: granted, keys: keys)
            return LeaseInternalResponse(leaseTimeToLiveResponse: times).encoded()
        }
    }

    public func renewLeases(_ exchange: HTTPExchange) {
        guard let leases = PeerRenewals.leases(inRequest: exchange.request.body) else { return refuseMalformed(exchange) }
        var answers = [MemberAnswer](repeating: .done, count: leases.count)
        var missing = leases.count
        for (position, lease) in leases.enumerated() {
            member.submit(.renewLease(lease)) { answer in
                answers[position] = answer
                missing -= 1
                if missing == 0 { exchange.respond(status: 200, body: PeerRenewals.response(answers)) }
            }
        }
    }

    private func refuseMalformed(_ exchange: HTTPExchange) { exchange.refuse(400, "error unmarshalling request") }

    private func submit(_ command: MemberCommand, _ exchange: HTTPExchange, _ encode: @escaping (MemberAnswer) -> [UInt8]?) {
        member.submit(command) { answer in
            if let body = encode(answer) {
                return exchange.respond(status: 200, fields: [HTTPField("content-type", "application/protobuf")], body: body)
            }
            switch answer {
            case .refused(.leaseNotFound): exchange.refuse(404, "lease not found")
            case .refused(.timeout): exchange.refuse(408, "waiting for node to catch up its applied index has timed out")
            default: exchange.refuse(400, "not a primary lessor")
            }
        }
    }

    /// The ID at the end of the path is decimal.
    public func promote(_ exchange: HTTPExchange) {
        let text = exchange.request.path.dropFirst(Self.promotionPath.count)
        guard let id = UInt64(text) else { return exchange.refuse(404, "member \(text) not found in cluster") }
        member.submit(.changeMembership(.promote(id))) { [self] answer in
            switch answer {
            case .members(let members): respond(members, exchange)
            case .refused(.memberNotFound): exchange.refuse(404, "membership: ID not found")
            case .refused(.memberNotLearner): exchange.refuse(412, "membership: can only promote a learner member")
            case .refused(.learnerNotReady): exchange.refuse(412, EtcdError.learnerNotReady.message)
            case .refused(.timeout): exchange.refuse(408, EtcdError.timeout.message)
            case .refused(let error): exchange.refuse(503, error.message)
            default: exchange.refuse(500, "Internal Server Error")
            }
        }
    }

    /// A member that does not lead responds with 503.
    public func clusterHealth(_ exchange: HTTPExchange) {
        member.submit(.clusterHealth) { [self] answer in
            switch answer {
            case .clusterHealth(let health): exchange.respond(status: 200, fields: memberFields, text: health.json.text() + "\n")
            case .refused(let error): exchange.refuse(503, error.message)
            default: exchange.refuse(500, "Internal Server Error")
            }
        }
    }

    /// The hash at a revision. The request is a GET with a body.
    public func hash(_ exchange: HTTPExchange) {
        let clusterID = MemberIdentity.text(member.published.status.clusterID)
        if let asked = exchange.request.first("x-etcd-cluster-id"), asked != clusterID {
            return exchange.refuse(412, "cluster ID mismatch")
        }
        guard let revision = PeerHash.revision(inRequest: exchange.request.body) else { return refuseMalformed(exchange) }
        let published = member.published
        if let stored = published.status.storedHash(at: revision) { return answer(stored, exchange) }
        let isDeferrable: Bool = exchange.request.first(PeerHash.deferrableField) != nil
        member.hash(published.view, at: revision, isDeferrable ? .deferrable : .awaited) { [self] result in
            switch result {
            case .success(let hash): answer(hash, exchange)
            case .failure(StoreError.compacted): exchange.refuse(400, PeerHash.compacted)
            case .failure(StoreError.futureRevision): exchange.refuse(400, PeerHash.futureRevision)
            case .failure(let error): exchange.refuse(500, "\(error)")
            }
        }
    }

    private func answer(_ hash: KeyValueHash, _ exchange: HTTPExchange) {
        let body = PeerHash.response(
            hash, current: max(hash.revision, member.published.view.currentRevision),
            tellsRevision: behavesAsMinor >= 6)
        exchange.respond(status: 200, fields: memberFields, body: body)
    }

    private var memberFields: [HTTPField] {
        [
            HTTPField("content-type", "application/json"),
            HTTPField("x-etcd-cluster-id", MemberIdentity.text(member.published.status.clusterID)),
        ]
    }

    private func respond(_ members: [MemberRecord], _ exchange: HTTPExchange) {
        let list = members.map { String(decoding: $0.json, as: UTF8.self) }.joined(separator: ",")
        exchange.respond(status: 200, fields: memberFields, text: "[\(list)]\n")
    }
}
