import Addresses
import Bytes
import COpenSSL
import Glibc

/// A private key. Confined to one thread.
public struct KeyPair {
    let key: PrivateKey

    /// A new ECDSA key on P-256.
    public init() throws(TLSError) { key = try MadeCertificate.newKey(curve: "P-256") }

    public init(file path: String) throws(TLSError) { key = try CredentialFiles.key(path) }

    fileprivate init(_ key: PrivateKey) { self.key = key }

    /// PKCS #8, which Java and .NET clients read too.
    public func pem() throws(TLSError) -> String {
        let bytes = try key.withPointer { pointer throws(TLSError) in
            try MadeCertificate.written { PEM_write_bio_PrivateKey($0, pointer, nil, nil, 0, nil, nil) }
        }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// As ``CertificateDetails/publicKeyHash``.
    public func publicKeyHash() throws(TLSError) -> [UInt8] { try key.withPointer(CertificateDetails.hash) }

    public func selfSigned(_ profile: CertificateProfile, seconds: Int64) throws(TLSError) -> CertificateDetails {
        try CertificateDetails(MadeCertificate(profile.description(seconds: seconds), key: key, issuer: nil).certificate)
    }
}

/// The subject, names and usage of a new certificate.
public struct CertificateProfile: Sendable, Equatable {
    public enum Usage: Sendable { case authority, client, serverAndClient }

    public var usage: Usage
    public var organization: String
    public var unit: String
    public var commonName: String
    /// DNS names and IP addresses.
    public var hosts: [String]

    public init(_ usage: Usage, organization: String, unit: String = "", commonName: String = "", hosts: [String] = []) {
        self.usage = usage
        self.organization = organization
        self.unit = unit
        self.commonName = commonName
        self.hosts = hosts
    }

    /// Whether the text is an IP address or a DNS name.
    public static func isHost(_ text: String) -> Bool {
        if IPAddressBytes(text) != nil { return true }
        let labels = text.split(separator: ".", omittingEmptySubsequences: false)
        return text.utf8.count <= 253 && labels.last?.allSatisfy(\.isNumber) == false
            && labels.allSatisfy { label in
                (1...63).contains(label.count) && label.first != "-"
                    && label.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "-" || $0 == "_") }
            }
    }

    fileprivate func description(seconds: Int64) throws(TLSError) -> CertificateDescription {
        if let host = hosts.first(where: { !Self.isHost($0.hasPrefix("*.") ? "x" + $0.dropFirst() : $0) }) {
            throw .settings("\(host) is not a host name or IP address")
        }
        var description = CertificateDescription()
        (description.organization, description.unit, description.commonName) = (organization, unit, commonName)
        description.ipAddresses = hosts.compactMap { IPAddressBytes($0) }
        description.dnsNames = hosts.filter { IPAddressBytes($0) == nil }
        description.isAuthority = usage == .authority
        description.keyUsages = usage == .authority ? ["keyCertSign", "cRLSign"] : ["digitalSignature"]
        description.uses = usage == .authority ? [] : usage == .client ? [.client] : [.server, .client]
        // Backdated for hosts whose clocks are behind.
        description.notBefore = -Int(min(3_600, seconds / 20))
        description.notAfter = Int(seconds)
        return description
    }
}

/// A CA certificate with its private key. Confined to one thread.
public struct CertificateAuthority {
    public let certificate: CertificateDetails
    public let key: KeyPair
    /// The CAs above this one, the nearest first. New certificates must satisfy their constraints too.
    public var issuers: [CertificateDetails] = []

    /// A new self-signed CA.
    public init(name: String, organization: String, seconds: Int64) throws(TLSError) {
        key = try KeyPair()
        certificate = try Self.root(key, name: name, organization: organization, notAfter: Self.plausibleTime() + seconds)
    }

    /// 2025-01-01, which is before Quorate's first release: a clock that shows an earlier time is wrong.
    private static let earliestTime: Int64 = 1_735_689_600

    private static func plausibleTime() throws(TLSError) -> Int64 {
        let now = Int64(time(nil))
        guard now < earliestTime else { return now }
        throw .settings("this host's clock is wrong: it shows \(CalendarTime(seconds: now).rfc3339)")
    }

    /// Valid from ``earliestTime``, so that clients' copies stay valid when a fast clock is corrected.
    private static func root(_ key: KeyPair, name: String, organization: String, notAfter: Int64) throws(TLSError)
        -> CertificateDetails
    {
        var description = try CertificateProfile(.authority, organization: organization, commonName: name)
            .description(seconds: notAfter - earliestTime)
        (description.issuedAt, description.notBefore) = (Int(earliestTime), 0)
        return try CertificateDetails(MadeCertificate(description, key: key.key, issuer: nil).certificate)
    }

    /// For a CA from ``init(name:organization:seconds:)``: a certificate with the same name, key and expiry that is valid already.
    public func backdatedCertificate() throws(TLSError) -> CertificateDetails {
        _ = try Self.plausibleTime()
        return try Self.root(
            key, name: certificate.identity.commonName, organization: certificate.organization, notAfter: certificate.notAfter)
    }

    /// Throws unless the CA can issue certificates now. Returns the time.
    @discardableResult
    public func requireValid() throws(TLSError) -> Int64 {
        let now = try Self.plausibleTime()
        guard let problem = certificate.dates.problem(at: now) else { return now }
        throw .settings("the CA \(GoText.quoted(certificate.identity.commonName)) \(problem)")
    }

    /// Of a bundle's certificates, the key's own is the one that signs.
    public init(bundleFile: String, keyFile: String) throws(TLSError) {
        key = try KeyPair(file: keyFile)
        let hash = try key.publicKeyHash()
        let own = try CertificateDetails.all(inFile: bundleFile).filter { $0.publicKeyHash == hash }
        guard let newest = own.max(by: { $0.notAfter < $1.notAfter }) else {
            throw .file(path: keyFile, reason: "the key belongs to none of the certificates in \(bundleFile)")
        }
        guard newest.isAuthority else { throw .file(path: bundleFile, reason: "the certificate is not a CA certificate") }
        certificate = newest
    }

    /// - Parameter keyText: PEM.
    public init(_ certificate: CertificateDetails, keyText: String) throws(TLSError) {
        defer { LibraryErrors.clear() }
        guard let read = CredentialFiles.reading(Array(keyText.utf8), { PEM_read_bio_PrivateKey($0, nil, refusePassword, nil) })
        else { throw .settings("the CA's key is unreadable") }
        key = KeyPair(PrivateKey(owning: read))
        guard certificate.isAuthority, try key.publicKeyHash() == certificate.publicKeyHash else {
            throw .settings("the key does not belong to the CA certificate")
        }
        self.certificate = certificate
    }

    public func issue(_ profile: CertificateProfile, for subject: KeyPair, seconds: Int64) throws(TLSError) -> CertificateDetails
    {
        try issue(profile, key: subject.key, seconds: seconds)
    }

    /// For the public key of another certificate, whose holder has proved to own the private key.
    public func issue(
        _ profile: CertificateProfile, forKeyOf holder: CertificateDetails, seconds: Int64
    ) throws(TLSError) -> CertificateDetails {
        try issue(profile, key: holder.publicKey(), seconds: seconds)
    }

    /// Whether a server certificate for the host would verify.
    public func permits(host: String) -> Bool {
        (try? issue(CertificateProfile(.serverAndClient, organization: "Quorate", hosts: [host]), for: key, seconds: 60)) != nil
    }

    /// A certificate expires with its CA at the latest.
    private func issue(_ profile: CertificateProfile, key subject: PrivateKey, seconds: Int64) throws(TLSError)
        -> CertificateDetails
    {
        let now = try requireValid()
        var description = try profile.description(seconds: min(seconds, certificate.notAfter - now))
        (description.issuedAt, description.identifiesIssuerKey) = (Int(now), true)
        let issuer = MadeCertificate(certificate: try certificate.parsed(), key: key.key)
        let issued = try CertificateDetails(MadeCertificate(description, key: subject, issuer: issuer).certificate)
        if let reason = issued.rejection(issuers: [certificate] + issuers) {
            let names: [String] = profile.hosts + [profile.commonName].filter { !$0.isEmpty }
            let subject: String = names.isEmpty ? profile.unit : names.joined(separator: ", ")
            throw .settings("clients would reject a certificate for \(subject): \(reason)")
        }
        return issued
    }
}
