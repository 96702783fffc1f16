import COpenSSL
import Glibc

/// What is checked of the other side's certificate besides its chain.
struct PeerRules {
    /// The other side is a client, whose certificate must be allowed to be one; otherwise a server.
    var isClient: Bool
    /// A server's certificate must be valid for this host.
    var hostname: String?
    var allowedNames: TLSNameRules
    var acceptsEnrolment = false
    var isRevoked: (@Sendable (TLSPeerIdentity, TLSPeerKeys) -> Bool)?
}

/// What verification found out, kept by the session.
struct PeerVerdict {
    var identity: TLSPeerIdentity?
    /// Go's words for why the certificate was refused.
    var failure: String?
    /// On an enrolment connection, in place of the other two.
    var enrolment: EnrolmentPeer?
    var keys: TLSPeerKeys?
}

/// Replaces OpenSSL's verification, so that the rules are Go's: etcd's users have certificates that were made for those.
func verifyPeerCertificate(_ store: OpaquePointer?, _: UnsafeMutableRawPointer?) -> Int32 {
    guard let store, let session = TLSSession.verifying(store) else { return 0 }
    if session.isEnrolment, let leaf = X509_STORE_CTX_get0_cert(store), let details = try? CertificateDetails(borrowing: leaf) {
        session.verdict = PeerVerdict(enrolment: enrolmentPeer(details, store, session))
        X509_STORE_CTX_set_error(store, X509_V_OK)
    } else {
        session.verdict = verdict(on: store, session.rules, session.context)
        if let identity = session.verdict.identity, let keys = session.verdict.keys,
            session.rules.isRevoked?(identity, keys) == true
        {
            session.verdict = refuse(store, X509_V_ERR_CERT_REVOKED, "tls: the certificate is revoked", identity)
        }
    }
    return session.verdict.failure == nil ? 1 : 0
}

/// Checks the dates last, so that an expired certificate undergoes every other check.
private func enrolmentPeer(_ leaf: CertificateDetails, _ store: OpaquePointer, _ session: TLSSession) -> EnrolmentPeer {
    X509_STORE_CTX_set_flags(store, UInt(X509_V_FLAG_NO_CHECK_TIME))
    if let failure = verdict(on: store, session.rules, session.context).failure {
        return EnrolmentPeer(certificate: leaf, rejection: failure)
    }
    let chain: OpaquePointer? = X509_STORE_CTX_get0_chain(store)
    for index in (0..<max(0, copenssl_count_certificates(chain))).reversed() {
        guard let certificate = copenssl_certificate_at(chain, index), CertificateDates(certificate) != nil else {
            return EnrolmentPeer(certificate: leaf, rejection: "x509: malformed validity period")
        }
        guard let failure = datesFailure(certificate, isLeaf: index == 0) else { continue }
        return EnrolmentPeer(certificate: leaf, rejection: failure, isOnlyOutOfDate: index == 0)
    }
    return EnrolmentPeer(certificate: leaf, rejection: nil)
}

extension TLSSession {
    /// Whose other side's certificate is being verified.
    static func verifying(_ store: OpaquePointer) -> TLSSession? {
        X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx()).flatMap { owning(OpaquePointer($0)) }
    }

    static func owning(_ connection: OpaquePointer) -> TLSSession? {
        // The session is alive: it is inside the library's call that led here.
        SSL_get_ex_data(connection, 0).map { Unmanaged<TLSSession>.fromOpaque($0).takeUnretainedValue() }
    }
}

private typealias ChainRefusal = (code: Int32, reason: String)

/// nil if a valid chain exists, which the store then holds.
private func verifyChain(_ store: OpaquePointer, use: UInt32, _ authorities: AuthorityIndex?) -> ChainRefusal? {
    func refusal(_ context: OpaquePointer, isValid: Bool) -> ChainRefusal? {
        let code: Int32 = X509_STORE_CTX_get_error(context)
        guard isValid, let chain = X509_STORE_CTX_get0_chain(context) else { return (code, chainFailure(code, context)) }
        return permitsUse(chain, by: use)
            ? nil : (X509_V_ERR_INVALID_PURPOSE, "x509: certificate specifies an incompatible key usage")
    }
    // The purpose is checked above by Go's rules, which know "any" and do not ask for nsCertType or key usage bits.
    X509_VERIFY_PARAM_set_purpose(X509_STORE_CTX_get0_param(store), X509_PURPOSE_ANY)
    // A common name is a user and never a host, so constraints on DNS names do not apply to it.
    X509_VERIFY_PARAM_set_hostflags(X509_STORE_CTX_get0_param(store), UInt32(X509_CHECK_FLAG_NEVER_CHECK_SUBJECT))
    guard let first = refusal(store, isValid: X509_verify_cert(store) == 1) else { return nil }
    guard let authorities, let leaf = X509_STORE_CTX_get0_cert(store) else { return first }
    defer { LibraryErrors.clear() }
    var refusals: [ChainRefusal] = []
    for path in CertificatePaths(leaf: leaf, sent: X509_STORE_CTX_get0_untrusted(store), authorities).all {
        let isAccepted: Bool? = CertificatePaths.verify(path, like: store) { context, isValid in
            if let refusal = refusal(context, isValid: isValid) {
                refusals.append(refusal)
                return false
            }
            X509_STORE_CTX_set0_verified_chain(store, X509_STORE_CTX_get1_chain(context))
            X509_STORE_CTX_set_error(store, X509_V_OK)
            return true
        }
        if isAccepted == true { return nil }
    }
    return first.reason == unknownAuthority ? refusals.first ?? first : first
}

private let unknownAuthority: String = "x509: certificate signed by unknown authority"

private func verdict(on store: OpaquePointer, _ rules: PeerRules, _ context: LibraryContext) -> PeerVerdict {
    if let (code, reason) = verifyChain(store, use: UInt32(rules.isClient ? XKU_SSL_CLIENT : XKU_SSL_SERVER), context.authorities)
    {
        return refuse(store, code, "tls: failed to verify certificate: " + reason)
    }
    guard let chain = X509_STORE_CTX_get0_chain(store), let leaf = copenssl_certificate_at(chain, 0) else {
        return refuse(store, X509_V_ERR_UNSPECIFIED, "tls: failed to verify certificate: no chain")
    }
    let identity = TLSPeerIdentity(certificate: leaf)
    if let hostname = rules.hostname, !identity.isValid(for: hostname) {
        return refuse(
            store, X509_V_ERR_HOSTNAME_MISMATCH, "tls: failed to verify certificate: " + identity.mismatch(with: hostname),
            identity)
    }
    if let serial = revokedSerial(store, leaf, context.revokedSerials) {
        let text = serial.map { hexadecimal($0) }.joined()
        return refuse(store, X509_V_ERR_CERT_REVOKED, "transport: certificate serial \(text) revoked", identity)
    }
    guard let keys = TLSPeerKeys(chain: chain) else {
        return refuse(store, X509_V_ERR_UNSPECIFIED, "tls: failed to verify certificate: unreadable public key", identity)
    }
    if let expected = rules.allowedNames.keyHash, keys.own != expected {
        return refuse(store, X509_V_ERR_CERT_REJECTED, "tls: the certificate does not have the expected public key", identity)
    }
    guard isAllowed(identity, rules.allowedNames) else {
        return refuse(store, X509_V_ERR_CERT_REJECTED, "client certificate authentication failed", identity)
    }
    return PeerVerdict(identity: identity, failure: nil, keys: keys)
}

/// The code decides which alert OpenSSL sends.
private func refuse(_ store: OpaquePointer, _ code: Int32, _ reason: String, _ identity: TLSPeerIdentity? = nil) -> PeerVerdict {
    X509_STORE_CTX_set_error(store, code)
    return PeerVerdict(identity: identity, failure: reason)
}

private func datesFailure(_ certificate: OpaquePointer?, isLeaf: Bool) -> String? {
    guard let problem = certificate.flatMap({ CertificateDates($0) })?.problem(at: Int64(time(nil))) else { return nil }
    return "x509: certificate has expired or is not yet valid: \(isLeaf ? "it" : "its CA") \(problem)"
}

private func chainFailure(_ code: Int32, _ store: OpaquePointer) -> String {
    switch code {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT, X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY,
        X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT, X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN,
        X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE, X509_V_ERR_CERT_SIGNATURE_FAILURE:
        return unknownAuthority
    case X509_V_ERR_CERT_HAS_EXPIRED, X509_V_ERR_CERT_NOT_YET_VALID:
        return datesFailure(X509_STORE_CTX_get_current_cert(store), isLeaf: X509_STORE_CTX_get_error_depth(store) == 0)
            ?? "x509: certificate has expired or is not yet valid"
    default:
        return "x509: " + String(cString: X509_verify_cert_error_string(Int(code)))
    }
}

/// Every certificate of the chain that limits its use must allow this one.
func permitsUse(_ chain: OpaquePointer, by use: UInt32) -> Bool {
    for index in 0..<max(0, copenssl_count_certificates(chain)) {
        guard let certificate = copenssl_certificate_at(chain, index) else { return false }
        guard X509_get_extension_flags(certificate) & UInt32(EXFLAG_XKUSAGE) != 0 else { continue }
        guard X509_get_extended_key_usage(certificate) & (use | UInt32(XKU_ANYEKU)) != 0 else { return false }
    }
    return true
}

/// Looks at every certificate that was sent, not only at those of the chain, as etcd does.
private func revokedSerial(_ store: OpaquePointer, _ leaf: OpaquePointer, _ revoked: Set<[UInt8]>) -> [UInt8]? {
    guard !revoked.isEmpty else { return nil }
    var certificates = [leaf]
    if let sent = X509_STORE_CTX_get0_untrusted(store) {
        for index in 0..<max(0, copenssl_count_certificates(sent)) {
            if let certificate = copenssl_certificate_at(sent, index) { certificates.append(certificate) }
        }
    }
    for certificate in certificates {
        guard let serial = X509_get0_serialNumber(certificate) else { continue }
        let number = CredentialFiles.magnitude(serial)
        if revoked.contains(number) { return number }
    }
    return nil
}

private func isAllowed(_ identity: TLSPeerIdentity, _ rules: TLSNameRules) -> Bool {
    if !rules.commonNames.isEmpty { return rules.commonNames.contains(identity.commonName) }
    if !rules.hostnames.isEmpty { return rules.hostnames.contains { identity.isValid(for: $0) } }
    return true
}

private func hexadecimal(_ byte: UInt8) -> String {
    let digits = Array("0123456789abcdef")
    return String([digits[Int(byte >> 4)], digits[Int(byte & 15)]])
}
