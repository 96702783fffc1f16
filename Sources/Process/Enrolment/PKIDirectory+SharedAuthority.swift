import TLS

extension PKIDirectory {
    /// Whether a certificate from the client CA verifies on the peer port too, as it may in an adopted cluster.
    public func peerPortTrustsClientAuthority() throws -> Bool {
        let signer: CertificateAuthority = try chainedAuthority(.client)
        return try Self.bundle(bundleFile(.peer), trustsAnyOf: [signer.certificate] + signer.issuers)
    }

    public static func bundle(_ file: String, trustsAnyOf certificates: [CertificateDetails]) throws(TLSError) -> Bool {
        try CertificateDetails.all(inFile: file).contains { trusted in
            certificates.contains { $0.publicKeyHash == trusted.publicKeyHash || $0.isSigned(by: trusted) }
        }
    }

    /// True also if the operator supplies the certificates of the client port.
    public var issuesPeerCertificates: Bool { PrivateFile.exists(keyFile(.peer)) }

    /// The contents of the peer CA's files, by name; empty without its key.
    public func peerAuthorityFiles() throws -> [String: String] {
        guard issuesPeerCertificates else { return [:] }
        return try [bundleFile(.peer), keyFile(.peer)].reduce(into: [:]) {
            $0[String($1.dropFirst(path.count + 1))] = try PrivateFile.read($1)
        }
    }
}
