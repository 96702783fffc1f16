import COpenSSL
import Digests

/// The keys at both ends of a verified chain, each as ``CertificateDetails/publicKeyHash``.
public struct TLSPeerKeys: Sendable, Equatable {
    public let own: [UInt8]
    /// Of the trusted CA.
    public let authority: [UInt8]

    /// Reads a chain that the library holds for the duration of the call.
    init?(chain: OpaquePointer) {
        guard let own = Self.hash(chain, 0), let authority = Self.hash(chain, copenssl_count_certificates(chain) - 1) else {
            return nil
        }
        (self.own, self.authority) = (own, authority)
    }

    /// Hashes the certificate's own encoding, because OpenSSL's key encoders are too slow for every handshake.
    private static func hash(_ chain: OpaquePointer, _ index: Int32) -> [UInt8]? {
        guard let key = copenssl_certificate_at(chain, index).flatMap({ X509_get_X509_PUBKEY($0) }) else { return nil }
        return (try? MadeCertificate.written { i2d_X509_PUBKEY_bio($0, key) }).map { SHA256.digest($0) }
    }
}
