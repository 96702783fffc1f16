import COpenSSL

extension CertificateDetails {
    /// Why a client that trusts the last of the issuers would reject this certificate, whatever the time; nil if it would not.
    /// - Parameter issuers: the certificate's own first.
    public func rejection(issuers: [CertificateDetails]) -> String? {
        guard let chain = try? ([self] + issuers).map({ try $0.parsed() }) else { return "a certificate is malformed" }
        let (store, context, sent) = (X509_STORE_new(), X509_STORE_CTX_new(), OPENSSL_sk_new_null())
        defer {
            X509_STORE_CTX_free(context)
            X509_STORE_free(store)
            OPENSSL_sk_free(sent)
            LibraryErrors.clear()
            extendLifetime(chain)
        }
        // The pointers belong to `chain`, which outlives the context and the list.
        let pointers: [OpaquePointer] = chain.map { $0.withPointer { $0 } }
        guard store != nil, context != nil, sent != nil, X509_STORE_add_cert(store, pointers.last) == 1,
            pointers.dropFirst().allSatisfy({ OPENSSL_sk_push(sent, UnsafeRawPointer($0)) > 0 }),
            X509_STORE_CTX_init(context, store, pointers.first, sent) == 1
        else { return "OpenSSL is out of memory" }
        X509_STORE_CTX_set_flags(context, UInt(X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME))
        guard X509_verify_cert(context) == 1, let verified = X509_STORE_CTX_get0_chain(context) else {
            let code: Int32 = X509_STORE_CTX_get_error(context)
            guard code == X509_V_ERR_PERMITTED_VIOLATION || code == X509_V_ERR_EXCLUDED_VIOLATION else {
                return String(cString: X509_verify_cert_error_string(Int(code)))
            }
            return "the CA's name constraints do not permit it"
        }
        let usage: UInt32 = X509_get_extended_key_usage(pointers.first)
        for (use, name) in [(UInt32(XKU_SSL_SERVER), "serverAuth"), (UInt32(XKU_SSL_CLIENT), "clientAuth")] {
            if usage & use != 0, !permitsUse(verified, by: use) { return "the CA's extended key usage lacks \(name)" }
        }
        return nil
    }

    /// The path from this certificate's issuer towards the root, as far as the candidates reach.
    public func issuers(among candidates: [CertificateDetails]) -> [CertificateDetails] {
        var path: [CertificateDetails] = [self]
        while let last = path.last, !last.isSelfSigned,
            let next = candidates.filter({ last.isSigned(by: $0) && !path.contains($0) }).max(by: { $0.notAfter < $1.notAfter })
        {
            path.append(next)
        }
        return Array(path.dropFirst())
    }

    public var isSelfSigned: Bool { isSigned(by: self) }
}
