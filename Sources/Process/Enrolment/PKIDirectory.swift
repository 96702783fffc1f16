import Addresses
import Bytes
import LinuxHost
import TLS

/// A member's `pki-dir`: the cluster's two CAs, and the member's key and certificates.
public struct PKIDirectory: Sendable {
    public enum Authority: String, CaseIterable, Sendable { case client, peer }

    /// The member's certificates, which share one key.
    public enum Use: String, CaseIterable, Sendable {
        /// Served on the client port.
        case server
        case peer
        /// Presented by this host's commands and backup service.
        case admin

        public var authority: Authority { self == .peer ? .peer : .client }

        /// The server certificate has no common name, so that it never acts as a user.
        public func profile(member name: String, hosts: [String]) -> CertificateProfile {
            switch self {
            case .server: CertificateProfile(.serverAndClient, organization: "Quorate member", unit: name, hosts: hosts)
            case .peer: CertificateProfile(.serverAndClient, organization: "Quorate member", commonName: name, hosts: hosts)
            case .admin: CertificateProfile(.client, organization: "Quorate member", unit: name, commonName: "root")
            }
        }
    }

    private static let authoritySeconds: Int64 = 3_650 * 86_400
    private static let organization: String = "Quorate"
    private static let chainName: String = "client-ca-chain.pem"
    public static let revocationsName: String = "revoked.json"
    /// The files that a joining member receives.
    public static let sharedNames: [String] =
        Authority.allCases.flatMap { ["\($0)-ca.pem", "\($0)-ca.key"] } + [chainName, revocationsName, rotationName]

    public let path: String

    public init(_ path: String) { self.path = path }

    public func bundleFile(_ authority: Authority) -> String { "\(path)/\(authority)-ca.pem" }
    public func keyFile(_ authority: Authority) -> String { "\(path)/\(authority)-ca.key" }
    public func certificateFile(_ use: Use) -> String { "\(path)/\(use).pem" }
    public var memberKeyFile: String { path + "/member.key" }
    /// The issuers of an operator's intermediate. Some clients need them; the members do not trust them.
    public var chainFile: String { path + "/" + Self.chainName }
    /// Exists from `init` or `join` until the member has created its data. Without it, an empty data directory means lost data.
    public var firstStartFile: String { path + "/first-start" }
    /// Holds an ``OutageRecord``.
    public var outagesFile: String { path + "/outages" }
    /// The client URLs from which release 0.5.0 fetches revocations at its start, after a rollback.
    public var otherMembersFile: String { path + "/other-members" }
    public var invitations: InvitationStore { InvitationStore(directory: path + "/invitations") }

    public var adminCredentials: ProxyCredentials {
        ProxyCredentials(certificateFile: certificateFile(.admin), keyFile: memberKeyFile, bundleFile: bundleFile(.client))
    }

    public func revocations() throws -> Revocations { try Revocations(file: path + "/" + Self.revocationsName) }

    /// Discards the unused member tokens first, because a revoked holder may know one.
    public func store(_ revocations: Revocations) throws {
        try invitations.discardUnused()
        try revocations.write(to: path + "/" + Self.revocationsName)
    }

    /// False if the operator supplies the certificates.
    public var issuesCertificates: Bool { PrivateFile.exists(keyFile(.client)) }

    public func authority(_ authority: Authority) throws(TLSError) -> CertificateAuthority {
        try CertificateAuthority(bundleFile: bundleFile(authority), keyFile: keyFile(authority))
    }

    /// The CA with its issuers. Renewal does without them, because the members themselves trust only the CA.
    public func chainedAuthority(_ authority: Authority) throws(TLSError) -> CertificateAuthority {
        var signer = try self.authority(authority)
        guard authority == .client, PrivateFile.exists(chainFile) else { return signer }
        signer.issuers = signer.certificate.issuers(among: try CertificateDetails.all(inFile: chainFile))
        return signer
    }

    /// What a server sends after its own certificate, so that a client needs only the root.
    public func intermediates(for use: Use) throws -> [CertificateDetails] {
        guard use == .server else { return [] }
        let own = try authority(.client).certificate
        if let rotation = try rotation(), rotation.isUnderWay, rotation.id == Rotation.fingerprint(own.publicKeyHash) {
            return CertificateDetails.all(in: rotation.bridge)
        }
        return ([own] + own.issuers(among: (try? CertificateDetails.all(inFile: chainFile)) ?? [])).filter { !$0.isSelfSigned }
    }

    /// Keeps an existing CA. The key is written last, so that it marks a complete one.
    public func createAuthority(_ authority: Authority) throws {
        guard !PrivateFile.exists(keyFile(authority)) else { return }
        try install(Self.newAuthority(authority), as: authority)
    }

    static func newAuthority(_ authority: Authority) throws(TLSError) -> CertificateAuthority {
        // Distinct subjects keep two CAs apart in one bundle.
        let name = "Quorate \(authority) CA " + SystemRandom.bytes(4).map(GoText.hexadecimal).joined()
        return try CertificateAuthority(name: name, organization: organization, seconds: authoritySeconds)
    }

    /// Earlier releases dated a CA by the host's clock. Reissues the certificate of one that is not valid yet, and returns whether it did.
    @discardableResult
    public func backdateAuthority(_ authority: Authority, now: Int64) throws -> Bool {
        let signer = try self.authority(authority)
        let old = signer.certificate
        guard now < old.notBefore, old.organization == Self.organization, old.isSelfSigned else { return false }
        let new = try signer.backdatedCertificate()
        let bundle = try CertificateDetails.all(inFile: bundleFile(authority)).map { $0 == old ? new : $0 }
        try PrivateFile.write(bundle.map(\.pem).joined(), to: bundleFile(authority))
        return true
    }

    public func install(_ signer: CertificateAuthority, as authority: Authority) throws {
        try PrivateFile.write(signer.certificate.pem, to: bundleFile(authority))
        try PrivateFile.write(signer.key.pem(), to: keyFile(authority))
    }

    /// Creates the member's key if there is none.
    public func memberKey() throws -> KeyPair {
        if !PrivateFile.exists(memberKeyFile) { try PrivateFile.write(KeyPair().pem(), to: memberKeyFile) }
        return try KeyPair(file: memberKeyFile)
    }

    /// Empty if the member has no key here.
    public var memberKeyFingerprint: String { (try? Rotation.fingerprint(KeyPair(file: memberKeyFile).publicKeyHash())) ?? "" }

    /// The key stays the same, so that replacing one file is atomic.
    /// - Parameter optionalHosts: left out if the CA's name constraints forbid them.
    @discardableResult
    public func issue(
        _ use: Use, by signer: CertificateAuthority, member name: String, hosts: [String], optionalHosts: [String],
        seconds: Int64,
        to file: String? = nil
    ) throws -> CertificateDetails {
        var unique: [String] = []
        let all: [String] = hosts + optionalHosts.filter(signer.permits)
        for host in all.map({ IPAddressBytes($0)?.description ?? $0 }) where !unique.contains(host) { unique.append(host) }
        let kept: CertificateNames? = try CertificateNames(in: self)
        let profile = kept?.profile(use, member: name, hosts: unique) ?? use.profile(member: name, hosts: unique)
        let certificate = try signer.issue(profile, for: KeyPair(file: memberKeyFile), seconds: seconds)
        try PrivateFile.write(([certificate] + intermediates(for: use)).map(\.pem).joined(), to: file ?? certificateFile(use))
        return certificate
    }

    /// The secret of the proxy token that expires then. Without a CA it protects nothing: the proxy's own certificate admits it.
    public func proxySecret(expiry: Int64) throws -> [UInt8] {
        let key: String = issuesCertificates ? try authority(.client).key.pem() : ""
        // Each revocation changes the secrets, so that its holder cannot join under another name.
        let revoked: Revocations = try revocations()
        return JoinToken.proxySecret(expiry: expiry, authorityKey: key + (revoked.names.isEmpty ? "" : revoked.json.text()))
    }
}
