import COpenSSL
import Digests

/// The keys at both ends of a verified chain, each as ``CertificateDetails/publicKeyHash``.
public struct TLSPeerKeys: Sendable, Equatable {
    public let own: [UInt8]
    /// Of the trusted CA.
    public let authority: [UInt8]
    /// Of the whole chain, as a revocation list has them.
    let serials: [[UInt8]]

    /// Reads a chain that the library holds for the duration of the call.
    init?(chain: OpaquePointer) {
        let certificates: [OpaquePointer] = (0..<max(0, copenssl_count_certificates(chain))).compactMap {
            copenssl_certificate_at(chain, $0)
        }
        guard let own = certificates.first.flatMap(Self.hash), let authority = certificates.last.flatMap(Self.hash) else {
            return nil
        }
        (self.own, self.authority) = (own, authority)
        serials = certificates.compactMap { X509_get0_serialNumber($0) }.map { CredentialFiles.magnitude($0) }
    }

    /// Hashes the certificate's own encoding, because OpenSSL's key encoders are too slow for every handshake.
    static func hash(ofKeyIn certificate: OpaquePointer) -> [UInt8]? {
        guard let key = X509_get_X509_PUBKEY(certificate) else { return nil }
        return (try? MadeCertificate.written { i2d_X509_PUBKEY_bio($0, key) }).map { SHA256.digest($0) }
    }
}
