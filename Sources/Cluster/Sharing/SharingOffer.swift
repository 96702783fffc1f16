import Bytes
import ClusterIdentity
import Digests
import Enrolment

/// What a member serves at ``ClusterRecord/peerPath``.
struct SharingOffer: Equatable, Sendable {
    /// nil while the member's own is corrupt.
    let record: ClusterRecord?
    let revoked: Set<String>
    let digest: String

    init(record: ClusterRecord?, revoked: Set<String>) {
        (self.record, self.revoked) = (record, revoked)
        digest = Rotation.fingerprint(SHA256.digest(JSON.array([record?.json ?? .null, JSON(texts: revoked.sorted())]).bytes()))
    }

    /// - Parameter digest: of the last offer from that member; empty if there is none.
    static func query(after digest: String) -> String { "digest=" + digest }

    /// Earlier releases send no query, and get only the record. So does a sender without a certificate.
    func response(to query: String, isAuthenticated: Bool) -> (status: Int, body: JSON) {
        guard isAuthenticated, query.hasPrefix(Self.query(after: "")) else {
            return record.map { (200, $0.json) } ?? (404, .fields(["error": .string("this member keeps no cluster record")]))
        }
        guard query != Self.query(after: digest) else { return (200, .fields(["digest": .string(digest)])) }
        return (200, .fields(["digest": .string(digest), "record": record?.json, "revoked": JSON(texts: revoked.sorted())]))
    }
}
