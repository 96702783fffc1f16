import TLS

extension PKIDirectory {
    /// Whether a certificate from the client CA verifies on the peer port too, as it may in an adopted cluster.
    public func peerPortTrustsClientAuthority() throws -> Bool {
        let signer: CertificateAuthority = try chainedAuthority(.client)
        return try CertificateDetails.all(inFile: bundleFile(.peer)).contains { trusted in
            ([signer.certificate] + signer.issuers).contains {
                $0.publicKeyHash == trusted.publicKeyHash || $0.isSigned(by: trusted)
            }
        }
    }
}
