import COpenSSL

/// The paths from a peer's certificate to a trusted CA, by names and signatures alone, as Go finds them.
///
/// OpenSSL's own search misses some. It follows only one issuer, insists on the authority key identifier, and takes a certificate
/// with its issuer's name for self-signed.
///
/// The pointers belong to the handshake and to the ``AuthorityIndex``, which both outlive the verification.
struct CertificatePaths {
    /// Each begins with the leaf.
    private(set) var all: [[OpaquePointer]] = []
    private let leaf: OpaquePointer
    private let sent: [OpaquePointer]
    /// Go's limit.
    private var signaturesLeft: Int = 100

    /// The search starts at the CAs, so that a stranger cannot have signatures checked with keys of its own.
    init(leaf: OpaquePointer, sent list: OpaquePointer?, _ authorities: AuthorityIndex) {
        self.leaf = leaf
        let others: [OpaquePointer] = (0..<max(0, copenssl_count_certificates(list))).compactMap {
            copenssl_certificate_at(list, $0)
        }
        sent = [leaf] + others.filter { X509_cmp($0, leaf) != 0 && X509_check_ca($0) != 0 }
        func trusted(_ name: OpaquePointer?) -> [OpaquePointer] {
            (name.map(authorities.authorities) ?? []).map { $0.withPointer { $0 } }
        }
        if trusted(X509_get_subject_name(leaf)).contains(where: { X509_cmp($0, leaf) == 0 }) { all = [[leaf]] }
        var seen: Set<OpaquePointer> = []
        for root in sent.flatMap({ trusted(X509_get_issuer_name($0)) }) where seen.insert(root).inserted {
            extend([root], below: root)
        }
    }

    private mutating func extend(_ path: [OpaquePointer], below issuer: OpaquePointer) {
        // Go is stricter than OpenSSL here: it requires basic constraints, and counts intermediates that have their issuer's name.
        guard X509_get_version(issuer) < X509_VERSION_3 || X509_get_extension_flags(issuer) & UInt32(EXFLAG_CA) != 0,
            path.enumerated().allSatisfy({ !(0..<$0).contains(X509_get_pathlen($1)) })
        else { return }
        for certificate in sent where signaturesLeft > 0 && namesIssuer(certificate, issuer) {
            guard !path.contains(where: { X509_cmp($0, certificate) == 0 }) else { continue }
            signaturesLeft -= 1
            guard hasIssued(issuer, certificate) else { continue }
            if certificate == leaf { all.append([leaf] + path) } else { extend([certificate] + path, below: certificate) }
        }
    }

    /// Has OpenSSL verify a path with the handshake's parameters, and lends the finished context to `body`. nil if memory is short.
    static func verify<Value>(
        _ path: [OpaquePointer], like handshake: OpaquePointer, _ body: (OpaquePointer, _ isValid: Bool) -> Value
    ) -> Value? {
        let (store, context, chain): (OpaquePointer?, OpaquePointer?, OpaquePointer?) = (
            X509_STORE_new(), X509_STORE_CTX_new(), OPENSSL_sk_new_null()
        )
        defer {
            X509_STORE_CTX_free(context)
            X509_STORE_free(store)
            OPENSSL_sk_free(chain)
        }
        guard let context, let chain, store != nil, path.allSatisfy({ OPENSSL_sk_push(chain, UnsafeRawPointer($0)) > 0 }),
            X509_STORE_CTX_init(context, store, path.first, nil) == 1,
            X509_VERIFY_PARAM_set1(X509_STORE_CTX_get0_param(context), X509_STORE_CTX_get0_param(handshake)) == 1,
            X509_STORE_CTX_set_ex_data(context, 0, UnsafeMutableRawPointer(chain)) == 1
        else { return nil }
        X509_STORE_CTX_set_verify_cb(context, supplyPath)
        return body(context, X509_verify_cert(context) == 1)
    }
}

/// With an empty store, OpenSSL's search ends at the leaf. The path replaces that result, and OpenSSL goes on to check its extensions,
/// key sizes, signatures, dates and name constraints. None of those checks has one of these two errors, and all of theirs stand.
private func supplyPath(_ isValid: Int32, _ context: OpaquePointer?) -> Int32 {
    guard isValid == 0 else { return isValid }
    guard
        [X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT].contains(
            X509_STORE_CTX_get_error(context)),
        X509_STORE_CTX_get_error_depth(context) == 0, let path = X509_STORE_CTX_get_ex_data(context, 0),
        let chain = X509_chain_up_ref(OpaquePointer(path))
    else { return 0 }
    X509_STORE_CTX_set0_verified_chain(context, chain)
    return 1
}

private func namesIssuer(_ certificate: OpaquePointer, _ issuer: OpaquePointer) -> Bool {
    X509_NAME_cmp(X509_get_issuer_name(certificate), X509_get_subject_name(issuer)) == 0
}

/// Checks the signature too: during a rotation two CAs may have the same name.
func hasIssued(_ issuer: OpaquePointer, _ certificate: OpaquePointer) -> Bool {
    namesIssuer(certificate, issuer) && X509_get0_pubkey(issuer).map { X509_verify(certificate, $0) == 1 } == true
}
