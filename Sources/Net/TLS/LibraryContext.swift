import COpenSSL

/// Everything that the files said at one time: OpenSSL's context and what is checked besides. Never changed once made.
///
/// `@unchecked Sendable`: the context is configured before this object is shared, and OpenSSL allows any number of threads to make
/// connections from one context that is not changed any more. The protocol list and the authorities are only read, and the rest are values.
final class LibraryContext: @unchecked Sendable {
    let pointer: OpaquePointer
    let revokedSerials: Set<[UInt8]>
    /// nil where nobody is verified.
    let authorities: AuthorityIndex?
    /// As the wire has them: each with its length in front. Read by the ALPN callback for as long as the context lives.
    private let applicationProtocols: UnsafeMutableBufferPointer<UInt8>

    /// What one side reads.
    struct Sources {
        var certificateFile = ""
        var keyFile = ""
        var trustedAuthorityFile = ""
        var alsoTrustsSystem = false
        var revocationListFile = ""
        /// The other side's certificate is demanded and verified.
        var verifies = false
        var allowsMissingCertificate: Bool = false
        var isServer = false
        var protocols = TLSProtocolSettings()
        var applicationProtocols: [String] = []

        /// The files that are read, in a fixed order.
        var files: [String] {
            [certificateFile, keyFile, trustedAuthorityFile, revocationListFile].filter { !$0.isEmpty }
        }
    }

    init(_ sources: Sources) throws(TLSError) {
        revokedSerials =
            sources.revocationListFile.isEmpty ? [] : try CredentialFiles.revokedSerials(sources.revocationListFile)
        authorities = sources.verifies ? AuthorityIndex(try Self.trustedAuthorities(sources)) : nil
        guard let context = SSL_CTX_new(TLS_method()) else {
            throw .settings("OpenSSL: " + LibraryErrors.take(otherwise: "no context"))
        }
        pointer = context
        // Names of this program's own, a few letters each.
        let names = sources.applicationProtocols.flatMap { [UInt8($0.utf8.count)] + Array($0.utf8) }
        applicationProtocols = .allocate(capacity: max(1, names.count))
        applicationProtocols.initialize(repeating: 0)
        for (index, byte) in names.enumerated() { applicationProtocols[index] = byte }
        copenssl_set_policy(context)
        // 1: signatures by SHA-1 are refused and RSA keys of 1,024 bits accepted, as Go does. Debian's default of 2 would refuse
        // certificates that etcd runs with. A higher level is no distribution's default, so the host's configuration has chosen it.
        if SSL_CTX_get_security_level(context) <= 2 { SSL_CTX_set_security_level(context, 1) }
        try setProtocols(sources.protocols)
        if !sources.certificateFile.isEmpty { try loadIdentity(sources.certificateFile, sources.keyFile) }
        try setVerification(sources)
        if !names.isEmpty { try setApplicationProtocols(isServer: sources.isServer, byteCount: names.count) }
    }

    deinit {
        SSL_CTX_free(pointer)
        applicationProtocols.deallocate()
    }

    /// The context starts with the host's OpenSSL configuration, which only `cipher-suites` may widen. The groups stay as they are.
    private func setProtocols(_ settings: TLSProtocolSettings) throws(TLSError) {
        let allowed: [String] = (0..<max(0, copenssl_count_ciphers(pointer))).map {
            String(cString: copenssl_cipher_name(pointer, $0))
        }
        var minimum: TLSProtocolSettings.Version = settings.minimumVersion
        var list: [String] = try CipherSuiteNames.libraryList(settings.cipherSuites)
        if settings.cipherSuites.isEmpty {
            list = try CipherSuiteNames.libraryList(CipherSuiteNames.defaults).filter(allowed.contains)
        } else if list.isEmpty {
            guard settings.maximumVersion > .tls12 else { throw .settings("no TLS 1.2 cipher suite is allowed") }
            minimum = .tls13
        }
        if !list.isEmpty, SSL_CTX_set_cipher_list(pointer, list.joined(separator: ":")) != 1 {
            LibraryErrors.clear()
            throw .settings("none of the TLS cipher suites \(settings.cipherSuites) is known to this system's OpenSSL")
        }
        let version13: String = CipherSuiteNames.version13.filter(allowed.contains).joined(separator: ":")
        guard version13.isEmpty || SSL_CTX_set_ciphersuites(pointer, version13) == 1 else {
            throw .settings("OpenSSL: " + LibraryErrors.take(otherwise: "invalid protocol settings"))
        }
        guard copenssl_narrow_versions(pointer, minimum.rawValue, settings.maximumVersion.rawValue) == 1 else {
            LibraryErrors.clear()
            throw .settings("this host's OpenSSL configuration allows none of the configured TLS versions")
        }
    }

    private func loadIdentity(_ certificateFile: String, _ keyFile: String) throws(TLSError) {
        let chain = try CredentialFiles.certificates(certificateFile)
        let key = try CredentialFiles.key(keyFile)
        // There is one at least, or reading the file has failed.
        guard chain[0].withPointer({ SSL_CTX_use_certificate(pointer, $0) }) == 1 else {
            throw .file(path: certificateFile, reason: LibraryErrors.take(otherwise: "invalid certificate"))
        }
        for issuer in chain.dropFirst() where issuer.withPointer({ copenssl_add_chain_certificate(pointer, $0) }) != 1 {
            throw .file(path: certificateFile, reason: LibraryErrors.take(otherwise: "invalid certificate chain"))
        }
        guard key.withPointer({ SSL_CTX_use_PrivateKey(pointer, $0) }) == 1, SSL_CTX_check_private_key(pointer) == 1 else {
            LibraryErrors.clear()
            throw .file(path: keyFile, reason: "tls: private key does not match public key")
        }
        if let curve = key.foreignCurve {
            throw .file(
                path: keyFile, reason: "tls: the key uses \(curve), which clients reject; use P-256, P-384 or P-521")
        }
    }

    private func setVerification(_ sources: Sources) throws(TLSError) {
        guard sources.verifies else {
            SSL_CTX_set_verify(pointer, SSL_VERIFY_NONE, nil)
            // For enrolment connections, which always present a certificate.
            if sources.isServer { SSL_CTX_set_cert_verify_callback(pointer, verifyPeerCertificate, nil) }
            return
        }
        SSL_CTX_set_verify(
            pointer, SSL_VERIFY_PEER | (sources.allowsMissingCertificate ? 0 : SSL_VERIFY_FAIL_IF_NO_PEER_CERT), nil)
        SSL_CTX_set_cert_verify_callback(pointer, verifyPeerCertificate, nil)
        guard let store = SSL_CTX_get_cert_store(pointer) else {
            throw .settings("OpenSSL: a context without a store")
        }
        // Any certificate of the bundle is trusted, an intermediate too, as in Go.
        X509_STORE_set_flags(store, UInt(X509_V_FLAG_PARTIAL_CHAIN))
        AuthorityIndex.install(in: store)
        if sources.isServer, !sources.trustedAuthorityFile.isEmpty { authorities?.tellClients(pointer) }
        LibraryErrors.clear()
    }

    private static func trustedAuthorities(_ sources: Sources) throws(TLSError) -> [Certificate] {
        guard !sources.trustedAuthorityFile.isEmpty else { return SystemAuthorities.read() }
        return try CredentialFiles.authorities(sources.trustedAuthorityFile)
            + (sources.alsoTrustsSystem ? SystemAuthorities.read() : [])
    }

    private func setApplicationProtocols(isServer: Bool, byteCount: Int) throws(TLSError) {
        if isServer {
            // Unretained: connections keep this object for as long as they keep the library's context.
            SSL_CTX_set_alpn_select_cb(pointer, chooseApplicationProtocol, Unmanaged.passUnretained(self).toOpaque())
        } else if SSL_CTX_set_alpn_protos(pointer, applicationProtocols.baseAddress, UInt32(byteCount)) != 0 {
            throw .settings("OpenSSL rejected the ALPN protocols")
        }
    }

    /// The first of ours that the client offers.
    fileprivate func choose(from offered: UnsafeBufferPointer<UInt8>) -> UnsafeBufferPointer<UInt8>? {
        var ours = applicationProtocols[...]
        while let length = ours.first, length > 0, ours.count > Int(length) {
            let name = ours.dropFirst().prefix(Int(length))
            if let found = Self.find(name, in: offered) { return found }
            ours = ours.dropFirst(1 + name.count)
        }
        return nil
    }

    /// The result points into `offered`, as OpenSSL expects.
    fileprivate static func find(_ name: some Sequence<UInt8>, in offered: UnsafeBufferPointer<UInt8>) -> UnsafeBufferPointer<
        UInt8
    >? {
        var rest = offered[...]
        while let length = rest.first, rest.count > Int(length) {
            let candidate = rest.dropFirst().prefix(Int(length))
            if candidate.elementsEqual(name) { return UnsafeBufferPointer(rebasing: candidate) }
            rest = rest.dropFirst(1 + Int(length))
        }
        return nil
    }
}

private func chooseApplicationProtocol(
    connection: OpaquePointer?, chosen: UnsafeMutablePointer<UnsafePointer<UInt8>?>?, length: UnsafeMutablePointer<UInt8>?,
    offered: UnsafePointer<UInt8>?, offeredLength: UInt32, context: UnsafeMutableRawPointer?
) -> Int32 {
    guard let context, let chosen, let length else { return SSL_TLSEXT_ERR_ALERT_FATAL }
    let shared = Unmanaged<LibraryContext>.fromOpaque(context).takeUnretainedValue()
    let names = UnsafeBufferPointer(start: offered, count: Int(offeredLength))
    var name = shared.choose(from: names)
    if name == nil, let connection, TLSSession.owning(connection)?.rules.acceptsEnrolment == true {
        name = LibraryContext.find(EnrolmentPeer.applicationProtocol.utf8, in: names)
        SSL_set_verify(connection, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nil)
    }
    guard let name else { return SSL_TLSEXT_ERR_ALERT_FATAL }
    chosen.pointee = name.baseAddress
    length.pointee = UInt8(name.count)
    return SSL_TLSEXT_ERR_OK
}
