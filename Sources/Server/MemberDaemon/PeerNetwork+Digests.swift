import Bytes
import ClientAPI
import HTTP
import Member
import NIOCore
import PeerTransport
import Raft
import Records

/// The client side of ``PeerDigest``.
extension PeerNetwork {
    private static let backgroundTimeout = Duration.seconds(600)
    private static let quickTimeout = Duration.seconds(2)

    /// Never fails. A member without checkpoints is asked for etcd's hash.
    func digest(of member: MemberRecord, _ query: DigestQuery, clusterID: UInt64) -> EventLoopFuture<DigestResponse> {
        // The quick request first, so that a silent host does not get the long timeout.
        version(of: member).flatMap { version -> EventLoopFuture<DigestResponse> in
            guard let index = query.index else { return self.keyHash(of: member, query, version.isQuorate, clusterID: clusterID) }
            let path: String = "\(PeerDigest.digestPath)?\(index)"
            return self.request("GET", path, to: member, [.clusterID(clusterID)], timeout: self.digestTimeout)
                .flatMap { response in
                    if response.status == 404 { return self.keyHash(of: member, query, version.isQuorate, clusterID: clusterID) }
                    let decoded = response.json.flatMap(PeerDigest.response(in:))
                    return self.eventLoop.makeSucceededFuture(decoded ?? .unreachable(reason: response.summary))
                }
        }.recover { .unreachable(reason: "\($0)") }
    }

    /// From `/members/hashkv`. The hash counts only if it is also known whether the member holds an unverified copy.
    private func keyHash(of member: MemberRecord, _ query: DigestQuery, _ isQuorate: Bool, clusterID: UInt64)
        -> EventLoopFuture<DigestResponse>
    {
        var fields: [HTTPField] = [.clusterID(clusterID), HTTPField("content-type", "application/json")]
        var timeout: Duration = query.index == nil ? max(Self.backgroundTimeout, digestTimeout) : digestTimeout
        if query.isDeferrable {
            fields.append(HTTPField(PeerHash.deferrableField, "true"))
            // The member may grant the hash only a small share of its disk.
            timeout = digestTimeout * 10
        }
        let hash: EventLoopFuture<HTTPResponse> = request(
            "GET", "/members/hashkv", to: member, fields, body: PeerHash.request(revision: query.revision), timeout: timeout)
        let origin = request("GET", PeerDigest.originPath, to: member, [.clusterID(clusterID)], timeout: Self.quickTimeout)
        return hash.and(origin).map { response, origin in
            var digest = DataDigest(keys: nil, copiedFrom: origin.json?.uint64.flatMap { $0 == 0 ? nil : $0 })
            digest.isQuorate = isQuorate
            if response.status == 200 { digest.keys = PeerHash.hash(inResponse: response.body, asked: query.revision) }
            if digest.keys != nil || response.text.contains(PeerHash.compacted) { return .digest(digest) }
            if response.text.contains(PeerHash.futureRevision) { return .behind }
            return .unreachable(reason: response.status == 412 ? "it belongs to another cluster" : response.summary)
        }
    }

    /// Whether the process at a member's registered peer URLs has issued the ticket.
    func confirms(ticket: String, _ member: MemberRecord) -> EventLoopFuture<Bool> {
        request("GET", PeerDigest.ticketPath, to: member, [HTTPField(PeerDigest.ticketField, ticket)], timeout: Self.quickTimeout)
            .map { $0.status == 200 && $0.body.elementsEqual(ticket.utf8) }.recover { _ in false }
    }
}

extension HTTPResponse {
    /// nil unless the request succeeded.
    var json: JSON? { status == 200 ? try? JSON(parsing: body) : nil }
    var summary: String { "status \(status): \(String(decoding: body.prefix(200).prefix { $0 != 10 }, as: UTF8.self))" }
}
