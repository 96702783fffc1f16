import Addresses
import Bytes
import TLS

/// A proxy, client or member, as its certificates name it.
public struct Holder: Hashable, Sendable {
    public enum Kind: String, Sendable { case client, proxy, member }

    public static let memberOrganization: String = "Quorate member"
    public static let clientOrganization: String = "Quorate client"

    public let kind: Kind
    public let name: String

    /// nil for a member's certificates, which cannot be revoked because the member has the CA keys.
    public init?(_ identity: TLSPeerIdentity) {
        kind = identity.organization == ProxyCredentials.organization ? .proxy : .client
        name = kind == .proxy ? identity.unit : identity.commonName
        guard identity.organization != Self.memberOrganization, Revocations.isValid(name) else { return nil }
    }

    /// nil unless Quorate issued the certificate to a member, which need not be a current one.
    public init?(member identity: TLSPeerIdentity) {
        guard identity.organization == Self.memberOrganization else { return nil }
        (kind, name) = (.member, String((identity.unit.isEmpty ? identity.commonName : identity.unit).unicodeScalars.prefix(64)))
    }

    /// For reports about any other certificate, such as one without a common name.
    public init(describing identity: TLSPeerIdentity, as kind: Kind) {
        let subject: [String] = [("CN", identity.commonName), ("O", identity.organization), ("OU", identity.unit)]
            .filter { !$1.isEmpty }.map { "/\($0)=\($1)" }
        (self.kind, name) = (kind, String((subject.isEmpty ? "(no name)" : subject.joined()).unicodeScalars.prefix(64)))
    }

    init?(_ json: JSON) {
        guard let kind = Kind(rawValue: json.text(of: "kind")) else { return nil }
        (self.kind, name) = (kind, json.text(of: "name"))
    }
}

/// The names that a member rejects, and the holders that are connected to it.
public struct HolderReport: Sendable {
    public let revoked: [String]
    /// The fingerprints of the keys of removed hosts that it rejects; nil from earlier releases.
    public var revokedKeys: [String]?
    /// Proxies and clients.
    public let connected: [Holder]
    /// The members' certificates that are in use on any of its ports.
    public let members: [RotationReport.User]
    /// The fingerprint of its own key; empty if unknown.
    public var key: String = ""
    /// Of its current or last rotation.
    public var stage: RotationStage = .unaware
    /// The peer list and the secrets of its cluster record; null if it has none, and nil from earlier releases.
    public var policy: JSON? = .null
    /// False if the member runs an earlier release, and has reached that release's limit of 5,000 holders.
    public private(set) var isComplete: Bool = true

    public init(revoked: [String], connected: [Holder], members: [RotationReport.User]) {
        (self.revoked, self.connected, self.members) = (revoked, connected, members)
    }

    init(_ json: JSON) {
        (revoked, key, stage) = (json.texts(of: "revoked"), json.text(of: "key"), RotationStage(json) ?? .unaware)
        connected = (json["connected"]?.array ?? []).compactMap { Holder($0) }
        members = (json["members"]?.array ?? []).compactMap { RotationReport.User($0) }
        (policy, revokedKeys) = (json["policy"], json["revokedKeys"]?.array?.compactMap(\.string))
        isComplete = json["complete"]?.bool ?? (connected.count < 5_000)
    }

    public var json: JSON {
        JSON([
            "revoked": .array(revoked.map(JSON.string)),
            "connected": .array(connected.map { JSON(["kind": .string($0.kind.rawValue), "name": .string($0.name)]) }),
            "members": .array(members.map(\.json)), "key": .string(key), "stage": stage.json, "complete": .bool(isComplete),
            "policy": policy ?? .null, "revokedKeys": JSON(texts: revokedKeys ?? []),
        ])
    }
}

extension EnrolmentClient {
    /// Presents the member's admin certificate.
    public init(_ pki: PKIDirectory, timeout: Duration) throws(TLSError) {
        try self.init(pki.adminCredentials.settings, timeout: timeout)
    }

    /// From the first of a member's client URLs that responds.
    public func holders(from urls: [String], listsConnected: Bool = false) throws(EnrolmentError) -> HolderReport {
        var failure = EnrolmentError("it has no https client URL yet", .unreachable)
        for address in urls.compactMap({ try? EndpointAddress(parsing: $0) }) where address.scheme == .https {
            do {
                return HolderReport(try send(.holders, JSON(["connected": .bool(listsConnected)]), to: address))
            } catch {
                if error.isRevokedKey { throw error }
                failure = error
            }
        }
        throw failure
    }
}
