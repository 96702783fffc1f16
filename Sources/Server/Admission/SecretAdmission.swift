import Addresses
import Bytes
import ClusterIdentity
import Configuration
import Enrolment
import Formation
import LinuxHost
import Member
import Pods
import Records
import TLS

/// Gives a report or a short-lived token to a host that has proved a secret. Runs on a thread that may wait.
struct SecretAdmission {
    private static let tokenSeconds: Int64 = 300

    let configuration: MemberConfiguration
    let control: MembershipControl
    /// As they are enforced, which may be before they are stored.
    let revoked: Set<String>

    private var pki: PKIDirectory { PKIDirectory(configuration.pkiDirectory) }

    func serve(_ exchange: SecretExchange) throws -> JSON {
        let (record, keys): (ClusterRecord, PeerPolicy.Keys)
        do { (record, keys) = try authorize(exchange.key, exchange.role) } catch let error as EnrolmentError
            where error.kind == .refused
        {
            return SecretExchange.refusal(error.description, cluster: control.status.clusterID)
        }
        return try exchange.response(by: keys, pki) {
            guard let request = exchange.request else { return HostReport(PodReport.Cluster(control.status), record).json }
            return try (exchange.role == .proxy ? proxyOffer(record) : memberOffer(request, key: exchange.key, record)).json
        }
    }

    /// Throws unless the secret with this public key is enabled.
    @discardableResult
    func authorize(_ key: String, _ role: JoinToken.Role) throws -> (ClusterRecord, PeerPolicy.Keys) {
        var record: ClusterRecord = try pki.record { throw EnrolmentError("\($0)", .busy) }
        record.revoked.formUnion(revoked)
        // The record has the old CA as retired only when the rotation has replaced the keys.
        record.retiredAuthorities.formUnion(try pki.rotation()?.retired ?? [])
        guard let policy = record.policy else { throw EnrolmentError("the cluster has no secret") }
        if let reason = policy.refusal(of: key, role, in: record) { throw EnrolmentError(reason) }
        return (record, policy.keys)
    }

    private func memberOffer(_ request: TokenRequest, key: String, _ record: ClusterRecord) throws -> TokenOffer {
        let lost: MemberRecord? = try request.lostMember(among: control.membership().members, record)
        let secret: [UInt8] = SystemRandom.bytes(JoinToken.secretBytes)
        var invitation = Invitation(expiry: SystemClock.wallSeconds() + Self.tokenSeconds)
        (invitation.peerURL, invitation.secretKey) = (request.peerURL, key)
        if !request.isDryRun {
            // One file for each peer, however often it asks.
            try pki.invitations.prune(now: SystemClock.wallSeconds())
            try pki.invitations.discard { $0.peerURL == request.peerURL }
            try pki.invitations.write(invitation, secret)
        }
        return TokenOffer(
            token: try token(.member, secret, expiry: invitation.expiry, others: []), lost: lost,
            settings: configuration.clusterSettings)
    }

    /// With the peers that are still to join, because a worker may come before them.
    private func proxyOffer(_ record: ClusterRecord) throws -> TokenOffer {
        let expiry: Int64 = SystemClock.wallSeconds() + Self.tokenSeconds
        let expected: [String] =
            record.policy.map { policy in policy.peers.filter { !policy.wasRemoved($0, from: record) } } ?? []
        let others: [String] = control.status.membership.members.flatMap(\.clientURLs) + expected
        return TokenOffer(token: try token(.proxy, pki.proxySecret(expiry: expiry), expiry: expiry, others: others))
    }

    private func token(_ role: JoinToken.Role, _ secret: [UInt8], expiry: Int64, others: [String]) throws -> JoinToken {
        var seen: Set<EndpointAddress> = []
        let addresses: [EndpointAddress] = (configuration.advertiseClientURLs.map(\.description) + others)
            .compactMap { try? EndpointAddress(parsing: $0) }.filter { $0.scheme == .https && seen.insert($0).inserted }
        return JoinToken(
            role: role, expiry: expiry, pin: try pki.authority(.client).certificate.publicKeyHash, secret: secret,
            addresses: addresses)
    }
}
