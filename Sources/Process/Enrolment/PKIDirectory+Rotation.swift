import Bytes
import LinuxHost
import TLS

/// The file changes of a rotation. Each can be repeated, and the files are usable between any two writes.
extension PKIDirectory {
    static let rotationName: String = "rotation.json"

    public var rotationFile: String { path + "/" + Self.rotationName }

    /// The current or last rotation.
    public func rotation() throws -> Rotation? { try Rotation(file: rotationFile) }

    /// The CAs that a new proxy or client should trust. It can do without the old one as soon as all members have switched.
    public func bundleForClients() throws -> String {
        guard let rotation = try rotation(), rotation.stage == .switched else { return try PrivateFile.read(bundleFile(.client)) }
        return try rotation.certificate(.client).pem
    }

    /// Certifies the new client CA with the current one, and verifies the result as a client with old files would.
    func bridge(to rotation: Rotation) throws -> String {
        let old: CertificateAuthority = try chainedAuthority(.client)
        let new: CertificateAuthority = try rotation.authority(.client)
        let subject: CertificateDetails = new.certificate
        let profile = CertificateProfile(.authority, organization: subject.organization, commonName: subject.identity.commonName)
        do {
            let link: CertificateDetails = try old.issue(profile, forKeyOf: subject, seconds: subject.notAfter)
            let trial = try new.issue(CertificateProfile(.serverAndClient, organization: "Quorate"), for: new.key, seconds: 60)
            if let reason = trial.rejection(issuers: [link, old.certificate] + old.issuers) { throw EnrolmentError(reason) }
            return try ([link] + intermediates(for: .server)).map(\.pem).joined()
        } catch {
            throw EnrolmentError(
                "the current client CA cannot certify its successor (\(error)): replace it by hand, as tls.md describes")
        }
    }

    /// Adds the new CAs to the bundles, and notes the old ones in the rotation.
    func trust(_ rotation: inout Rotation) throws {
        rotation.bridge = try bridge(to: rotation)
        let added: [CertificateDetails] = try Authority.allCases.map { try rotation.authority($0).certificate }
        for (authority, new) in zip(Authority.allCases, added) {
            let old: [CertificateDetails] = try CertificateDetails.all(inFile: bundleFile(authority)).filter { $0 != new }
            rotation.retired += old.map { Rotation.fingerprint($0.publicKeyHash) }
            try PrivateFile.write((old + [new]).map(\.pem).joined(), to: bundleFile(authority))
        }
    }

    /// Deletes the member tokens first: whoever read the old keys may know one, and it would yield the new keys.
    func installKeys(of rotation: Rotation) throws {
        try invitations.discardAll()
        for authority in Authority.allCases {
            try PrivateFile.write(rotation.authority(authority).key.pem(), to: keyFile(authority))
        }
        if PrivateFile.exists(chainFile) { try LinuxDisk().removeDurably(chainFile) }
    }

    func trustOnly(_ rotation: Rotation) throws {
        for authority in Authority.allCases {
            try PrivateFile.write(rotation.certificate(authority).pem, to: bundleFile(authority))
        }
    }
}
