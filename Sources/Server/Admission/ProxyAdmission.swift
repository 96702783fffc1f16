import Configuration
import Enrolment
import LinuxHost
import Member
import TLS
import Telemetry

/// Issues and renews the certificates of proxies. Needs no quorum.
struct ProxyAdmission {
    let configuration: MemberConfiguration
    let status: MemberStatus
    let rotation: MemberRotation
    let log: Log

    private var pki: PKIDirectory { PKIDirectory(configuration.pkiDirectory) }

    func admit(_ request: ProxyJoinRequest, from peer: EnrolmentPeer) throws -> ProxyGrant {
        guard try JoinToken.fingerprint(request.secret) == JoinToken.fingerprint(pki.proxySecret(expiry: request.expiry)) else {
            throw EnrolmentError("the token is invalid: it was altered, or the CA has been replaced or a name revoked since")
        }
        let now: Int64 = SystemClock.wallSeconds()
        guard now <= request.expiry else { throw EnrolmentError.expired(at: request.expiry, now: now) }
        guard pki.issuesCertificates else {
            try peer.requireTrust()
            return ProxyGrant(certificate: "", authorities: "", endpoints: endpoints)
        }
        return try issue(to: peer, name: request.name, "issued a proxy certificate")
    }

    func renew(for peer: EnrolmentPeer, _ outages: ClusterOutages) throws -> ProxyGrant {
        if let rejection = peer.rejection, !peer.isOnlyOutOfDate {
            throw EnrolmentError("the certificate cannot be renewed: \(rejection)")
        }
        let old = peer.certificate
        // Other client certificates must expire when the operator chose.
        guard old.organization == ProxyCredentials.organization, old.identity.commonName.isEmpty, old.isForClientsOnly else {
            throw EnrolmentError("only a proxy certificate from quorate join can be renewed")
        }
        // While an old CA is still trusted, its key must not be a way to a certificate from the new one.
        guard try old.isSigned(by: pki.authority(.client).certificate) || isConfirmed(old) else {
            throw EnrolmentError("the CA has been replaced: run quorate join with a new token")
        }
        // One that is not valid yet comes from a clock that was ahead, and would become valid anyway.
        if SystemClock.wallSeconds() > old.notAfter { try outages.requireOutage(at: old.notAfter, status) }
        return try issue(to: peer, name: old.unit, "renewed a proxy certificate")
    }

    private func isConfirmed(_ certificate: CertificateDetails) throws -> Bool {
        guard let plan = try pki.rotation(), plan.isUnderWay,
            try pki.confirms(proxy: Self.fingerprint(name: certificate.unit, certificate), in: plan)
        else { return false }
        guard plan.stage == .switched else { throw EnrolmentError("the members are still changing to the new CA", .busy) }
        return true
    }

    private static func fingerprint(name: String, _ certificate: CertificateDetails) -> String {
        Rotation.fingerprint(proxy: name, key: Rotation.fingerprint(certificate.publicKeyHash))
    }

    private func issue(to peer: EnrolmentPeer, name: String, _ message: String) throws -> ProxyGrant {
        try pki.revocations().requireAbsent(name)
        let profile = CertificateProfile(.client, organization: ProxyCredentials.organization, unit: name)
        let certificate = try pki.authority(.client)
            .issue(profile, forKeyOf: peer.certificate, seconds: configuration.certificateLifetime)
        let authorities = try pki.bundleForClients()
        rotation.noteFollower(Self.fingerprint(name: name, certificate))
        log.info(message, ["name": .string(name), "serial": .string(certificate.serial)])
        return ProxyGrant(certificate: certificate.pem, authorities: authorities, endpoints: endpoints)
    }

    private var endpoints: [String] {
        let urls = status.membership.members.flatMap(\.clientURLs)
        return urls.isEmpty ? configuration.advertiseClientURLs.map(\.description) : urls
    }
}
