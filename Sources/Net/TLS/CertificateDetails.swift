import Bytes
import COpenSSL
import Digests

/// A certificate as a value. Times are in seconds since 1970.
public struct CertificateDetails: Sendable, Equatable {
    public let pem: String
    public let identity: TLSPeerIdentity
    public let organization: String
    public let unit: String
    /// In hexadecimal.
    public let serial: String
    public let notBefore: Int64
    public let notAfter: Int64
    /// SHA-256 of the DER-encoded SubjectPublicKeyInfo.
    public let publicKeyHash: [UInt8]
    public let isAuthority: Bool
    /// Its extended key usage is client authentication and nothing else.
    public let isForClientsOnly: Bool

    /// All certificates of a PEM file; at least one.
    public static func all(inFile path: String) throws(TLSError) -> [CertificateDetails] {
        try CredentialFiles.certificates(path).map { certificate throws(TLSError) in try CertificateDetails(certificate) }
    }

    /// The certificates of a PEM text, up to the first unreadable one.
    public static func all(in pem: String) -> [CertificateDetails] { parse(pem).compactMap { try? CertificateDetails($0) } }

    /// The first certificate of a PEM file.
    public init(file path: String) throws(TLSError) { try self.init(CredentialFiles.certificates(path)[0]) }

    init(_ certificate: Certificate) throws(TLSError) {
        self = try certificate.withPointer { pointer throws(TLSError) in try CertificateDetails(borrowing: pointer) }
    }

    init(borrowing pointer: OpaquePointer) throws(TLSError) {
        defer { LibraryErrors.clear() }
        guard let key = X509_get0_pubkey(pointer), let number = X509_get0_serialNumber(pointer),
            let dates = CertificateDates(pointer)
        else { throw .settings("x509: the certificate has an invalid key or validity period") }
        pem = String(decoding: try MadeCertificate.written { PEM_write_bio_X509($0, pointer) }, as: UTF8.self)
        identity = TLSPeerIdentity(certificate: pointer)
        (organization, unit) = (identity.organization, identity.unit)
        serial = CredentialFiles.magnitude(number).map(GoText.hexadecimal).joined()
        (notBefore, notAfter) = (dates.notBefore, dates.notAfter)
        publicKeyHash = try Self.hash(ofKey: key)
        isAuthority = X509_check_ca(pointer) == 1
        isForClientsOnly = X509_get_extended_key_usage(pointer) == UInt32(XKU_SSL_CLIENT)
    }

    public var dates: CertificateDates { CertificateDates(notBefore: notBefore, notAfter: notAfter) }

    /// Checks the signature only.
    public func isSigned(by issuer: CertificateDetails) -> Bool {
        defer { LibraryErrors.clear() }
        guard let own = try? parsed(), let key = try? issuer.publicKey() else { return false }
        return own.withPointer { certificate in key.withPointer { X509_verify(certificate, $0) } } == 1
    }

    static func hash(ofKey key: OpaquePointer) throws(TLSError) -> [UInt8] {
        SHA256.digest(try MadeCertificate.written { i2d_PUBKEY_bio($0, key) })
    }

    func parsed() throws(TLSError) -> Certificate {
        guard let certificate = Self.parse(pem).first else { throw .settings("x509: malformed certificate") }
        return certificate
    }

    func publicKey() throws(TLSError) -> PrivateKey {
        guard let key = try parsed().withPointer({ X509_get_pubkey($0) }) else { throw .settings("x509: invalid public key") }
        return PrivateKey(owning: key)
    }

    private static func parse(_ pem: String) -> [Certificate] {
        defer { LibraryErrors.clear() }
        return CredentialFiles.reading(Array(pem.utf8)) { source in
            var found: [Certificate] = []
            while let next = PEM_read_bio_X509(source, nil, refusePassword, nil) { found.append(Certificate(owning: next)) }
            return found
        }
    }
}
