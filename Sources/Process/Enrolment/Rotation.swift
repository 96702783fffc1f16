import Bytes
import Digests
import LinuxHost
import TLS

/// The new CAs of a rotation, the keys that the operator confirmed, and a member's progress.
public struct Rotation: Sendable {
    public static let mostProxies: Int = 200_000
    /// The limit of earlier releases, and of the list in the rotation's own file.
    public static let mostInlineProxies: Int = 5_000

    /// PEM, by the name of the CA.
    private let certificates: [String: String]
    private let keys: [String: String]
    /// The ``fingerprint(_:)`` of each member's key.
    public let members: [String]
    /// The fingerprint of the key that offered the CAs, as the member verified it. Anyone with the old CA keys can make an offer.
    public var origin: String = ""
    /// Each is a ``fingerprint(proxy:key:)``. A long list is stored separately: see ``PKIDirectory/confirmedProxies(of:)``.
    public var proxies: Set<String> = []
    public var stage: RotationStage = .unaware
    /// PEM: the new client CA as certified by the old one, and that one's intermediates. Clients with old files need them.
    public var bridge: String = ""
    /// The fingerprints of the old CAs.
    public var retired: [String] = []

    /// Creates the new CAs.
    public init(members: [String], origin: String) throws {
        var (certificates, keys): ([String: String], [String: String]) = ([:], [:])
        for authority in PKIDirectory.Authority.allCases {
            let signer: CertificateAuthority = try PKIDirectory.newAuthority(authority)
            (certificates[authority.rawValue], keys[authority.rawValue]) = (signer.certificate.pem, try signer.key.pem())
        }
        (self.certificates, self.keys, self.members, self.origin) = (certificates, keys, members, origin)
    }

    /// Reads an ``offer``.
    public init(offer json: JSON) {
        (certificates, keys, members) = (json.table(of: "certificates"), json.table(of: "keys"), json.texts(of: "members"))
    }

    /// nil if the file is missing.
    public init?(file: String) throws {
        guard let bytes = try SmallFile.contentsIfPresent(file) else { return nil }
        guard let json = try? JSON(parsing: bytes), let offer = json["offer"], let stage = RotationStage(json) else {
            throw EnrolmentError("\(file) is corrupt: copy it from another member")
        }
        self.init(offer: offer)
        (self.stage, proxies) = (stage, Set(json.texts(of: "proxies")))
        (bridge, retired, origin) = (json.text(of: "bridge"), json.texts(of: "retired"), json.text(of: "origin"))
    }

    /// What a confirmed member is sent. It contains the CA keys.
    public var offer: JSON {
        JSON(["certificates": JSON.strings(certificates), "keys": JSON.strings(keys), "members": JSON(texts: members)])
    }

    public func write(to file: String) throws {
        let json: JSON = JSON([
            "offer": offer, "stage": stage.json, "proxies": JSON(texts: proxies.sorted()), "bridge": .string(bridge),
            "retired": JSON(texts: retired), "origin": .string(origin),
        ])
        try PrivateFile.write(json.text() + "\n", to: file)
    }

    /// The fingerprint of the new client CA.
    public var id: String { (try? certificate(.client)).map { Self.fingerprint($0.publicKeyHash) } ?? "" }
    public var isUnderWay: Bool { stage != .finished }

    public func certificate(_ authority: PKIDirectory.Authority) throws(EnrolmentError) -> CertificateDetails {
        guard let certificate = CertificateDetails.all(in: certificates[authority.rawValue] ?? "").first else {
            throw EnrolmentError("the rotation has no \(authority) CA")
        }
        return certificate
    }

    /// Throws unless the key belongs to the certificate.
    public func authority(_ authority: PKIDirectory.Authority) throws -> CertificateAuthority {
        try CertificateAuthority(certificate(authority), keyText: keys[authority.rawValue] ?? "")
    }

    /// The first 128 bits of a public key's hash.
    public static func fingerprint(_ hash: [UInt8]) -> String { hash.prefix(16).map(GoText.hexadecimal).joined() }

    /// Covers the name too, so that a revoked proxy cannot follow under a name that it has forged with the old CA.
    public static func fingerprint(proxy name: String, key: String) -> String {
        fingerprint(SHA256.digest(Array((key + name).utf8)))
    }
}

extension RotationStage {
    public init?(_ json: JSON) {
        guard let stage = Self.allCases.first(where: { "\($0)" == json.text(of: "stage") }) else { return nil }
        self = stage
    }

    public var json: JSON { .string("\(self)") }

    /// What the operator has to do next; nil unless a rotation is under way.
    public var advice: String? {
        switch self {
        case .unaware, .finished: nil
        case .trusting, .issuing: "a rotation of the CAs is under way: to continue it, run quorate cert rotate-ca"
        case .switched: "a rotation of the CAs is under way: when clients have new files, run quorate cert rotate-ca --finish"
        }
    }
}

extension JSON {
    public init(texts: [String]) { self = .array(texts.map(JSON.string)) }
}
