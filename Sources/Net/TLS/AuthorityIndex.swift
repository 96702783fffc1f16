import COpenSSL

/// The authorities of one bundle by their names. OpenSSL's own store sorts all of them again for each that is added, and of several with one
/// name it takes the first, whoever signed: during a rotation there are two.
final class AuthorityIndex {
    /// By OpenSSL's hash of the name; names that share one are told apart when they are looked up.
    private var byName: [UInt: [Certificate]] = [:]
    /// One certificate for each name, in the bundle's order.
    private var named: [Certificate] = []
    private var nameBytes = 0

    /// Names that one certificate request has room for: its length is told in two bytes.
    private static let roomForNames = 60_000

    /// Repetitions are left out.
    init(_ authorities: [Certificate]) {
        var seen: Set<[UInt8]> = []
        var seenNames: Set<[UInt8]> = []
        for authority in authorities {
            authority.withPointer { pointer in
                guard seen.insert(Self.bytes(of: pointer)).inserted, let name = X509_get_subject_name(pointer) else { return }
                byName[X509_NAME_hash_ex(name, nil, nil, nil), default: []].append(authority)
                let text = Self.bytes(ofName: name)
                guard seenNames.insert(text).inserted else { return }
                named.append(authority)
                nameBytes += text.count + 2
            }
        }
    }

    /// Tells clients with several certificates which one to show. Where the names are too many for one message there are none in it, which
    /// allows any: every client would be locked out otherwise.
    func tellClients(_ context: OpaquePointer) {
        guard nameBytes <= Self.roomForNames else { return }
        for authority in named { _ = authority.withPointer { SSL_CTX_add_client_CA(context, $0) } }
    }

    /// As ``TLSPeerKeys/authority``.
    var keyHashes: Set<[UInt8]> { Set(byName.values.joined().compactMap { $0.withPointer { TLSPeerKeys.hash(ofKeyIn: $0) } }) }

    /// Makes a store look here instead of in itself.
    static func install(in store: OpaquePointer) {
        X509_STORE_set_get_issuer(store, findIssuer)
        X509_STORE_set_lookup_certs(store, findAuthorities)
    }

    private static func bytes(of certificate: OpaquePointer) -> [UInt8] {
        var start: UnsafeMutablePointer<UInt8>?
        let count = i2d_X509(certificate, &start)
        defer { copenssl_free_text(start) }
        return count > 0 ? Array(UnsafeBufferPointer(start: start, count: Int(count))) : []
    }

    private static func bytes(ofName name: OpaquePointer) -> [UInt8] {
        var start: UnsafePointer<UInt8>?
        var count = 0
        guard X509_NAME_get0_der(name, &start, &count) == 1 else { return [] }
        return Array(UnsafeBufferPointer(start: start, count: count))
    }

    // MARK: Looking up

    func authorities(named name: OpaquePointer) -> [Certificate] {
        (byName[X509_NAME_hash_ex(name, nil, nil, nil)] ?? []).filter { authority in
            authority.withPointer { X509_NAME_cmp(X509_get_subject_name($0), name) == 0 }
        }
    }

    /// Who issued a certificate. The signature decides where the name does not: among several, and when the other side sent an authority of
    /// that name too.
    fileprivate func issuer(of certificate: OpaquePointer, sent: OpaquePointer?) -> Certificate? {
        guard let name = X509_get_issuer_name(certificate) else { return nil }
        var candidates = authorities(named: name).filter { authority in
            // Whether it may sign at all is judged later, with words of its own.
            let answer = authority.withPointer { X509_check_issued($0, certificate) }
            return answer == X509_V_OK || answer == X509_V_ERR_KEYUSAGE_NO_CERTSIGN
        }
        if candidates.count > 1 || Self.has(sent, name, besides: certificate) {
            candidates = candidates.filter { $0.withPointer { X509_verify(certificate, X509_get0_pubkey($0)) == 1 } }
            LibraryErrors.clear()
        }
        // The same key may have several certificates, of which some are over.
        return candidates.first { $0.withPointer { isInTime($0) } } ?? candidates.first
    }

    private static func has(_ sent: OpaquePointer?, _ name: OpaquePointer, besides certificate: OpaquePointer) -> Bool {
        guard let sent else { return false }
        return (0..<max(0, copenssl_count_certificates(sent))).contains { index in
            guard let other = copenssl_certificate_at(sent, index), other != certificate else { return false }
            return X509_NAME_cmp(X509_get_subject_name(other), name) == 0
        }
    }
}

private func isInTime(_ certificate: OpaquePointer) -> Bool {
    X509_cmp_current_time(X509_get0_notBefore(certificate)) < 0 && X509_cmp_current_time(X509_get0_notAfter(certificate)) > 0
}

private func findIssuer(
    _ issuer: UnsafeMutablePointer<OpaquePointer?>?, _ store: OpaquePointer?, _ certificate: OpaquePointer?
) -> Int32 {
    guard let issuer, let store, let certificate, let authorities = TLSSession.verifying(store)?.context.authorities,
        let found = authorities.issuer(of: certificate, sent: X509_STORE_CTX_get0_untrusted(store))
    else { return 0 }
    // The caller gives its reference back.
    issuer.pointee = found.withPointer { pointer in
        X509_up_ref(pointer)
        return pointer
    }
    return 1
}

/// A new list, whose certificates the caller gives back.
private func findAuthorities(_ store: OpaquePointer?, _ name: OpaquePointer?) -> OpaquePointer? {
    guard let store, let name, let list = copenssl_new_certificate_list() else { return nil }
    for authority in TLSSession.verifying(store)?.context.authorities?.authorities(named: name) ?? [] {
        authority.withPointer { copenssl_add_to_list(list, $0) }
    }
    return list
}
