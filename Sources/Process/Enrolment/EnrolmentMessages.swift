import Addresses
import Bytes

/// The requests of an enrolment connection. Each is a POST with JSON; a refusal has the body `{"error": REASON}`.
public enum EnrolmentRoute: String, Sendable {
    /// Returns `{"ca": PEM, "time": SECONDS}`; earlier releases omit the time. The joiner calls it before it trusts the member, and sends no secret.
    /// During a rotation, `"successor"` is the fingerprint of the CA that proxies should change to.
    /// With `{"lineage": true}`, `"lineage"` has the IDs of the cluster's predecessors, and then its own.
    case authorities = "/v1/ca"
    /// Takes a ``MemberJoinRequest`` and returns a ``MemberGrant``.
    case member = "/v1/member"
    /// Undoes `member` for a learner. Takes a ``Withdrawal``.
    case withdraw = "/v1/withdraw"
    /// Takes a ``ProxyJoinRequest`` and returns a ``ProxyGrant``.
    case proxy = "/v1/proxy"
    /// Returns a ``ProxyGrant`` for the certificate that the connection presented.
    case renew = "/v1/renew"
    /// Returns a ``MemberReport`` to a client with a trusted certificate.
    case report = "/v1/report"
    /// Takes `{"connected": BOOL}`, and returns a ``HolderReport`` to a client with a member's certificate.
    case holders = "/v1/holders"
    /// Takes `{"users": BOOL}`, and returns a ``RotationReport`` to a client with a member's certificate.
    case rotation = "/v1/rotation"
    /// Takes a ``RotationStage`` to enter and a `proof`, with a ``Rotation/offer`` or the proxies to `confirm` or `abandon`.
    case rotate = "/v1/rotate"
    /// Returns a report or a token to a host that proves the secret of `--secret-file`.
    case secret = "/v1/secret"
}

/// The names of members and proxies, which end up in certificates, YAML files and `initial-cluster`.
public enum NodeName {
    public static let rule: String = "at most 63 letters, digits, dots, dashes and underscores"

    public static func isValid(_ name: String) -> Bool {
        (1...63).contains(name.utf8.count) && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "._-".contains($0)) }
    }
}

public struct MemberJoinRequest: Equatable, Sendable {
    /// The joiner serves its ``challenge`` here on its peer address, in plain HTTP, until the member starts.
    public static let challengePath: String = "/quorate/join"

    public var secret: [UInt8]
    public var name: String
    public var peerAddress: EndpointAddress
    public var zone: String
    /// The name or ID of a member to remove first, or empty.
    public var replaces: String
    public var challenge: String
    /// False from earlier releases, which copy a fixed list of settings.
    public var copiesAllSettings: Bool = true
    public var isStandby: Bool = false
    /// With `--cert`, it has no certificate for the peer port, and can issue one from the cluster's peer CA.
    public var takesPeerAuthority: Bool = false
    /// Its own file limits the names of the peers.
    public var listsPeers: Bool = false
    /// The fingerprint of the key of this host's proxy, which a replacement on the same host must not revoke; empty without one.
    public var proxyKey: String = ""

    public init(secret: [UInt8], name: String, peerAddress: EndpointAddress, zone: String, replaces: String, challenge: String) {
        self.secret = secret
        self.name = name
        self.peerAddress = peerAddress
        self.zone = zone
        self.replaces = replaces
        self.challenge = challenge
    }

    public init(_ json: JSON) throws(EnrolmentError) {
        guard let address = try? EndpointAddress(parsing: json.text(of: "peerURL")), address.scheme == .https,
            NodeName.isValid(json.text(of: "name")), !json.text(of: "challenge").isEmpty
        else { throw EnrolmentError("the join request is malformed") }
        self.init(
            secret: json.secret, name: json.text(of: "name"), peerAddress: address, zone: json.text(of: "zone"),
            replaces: json.text(of: "replaces"), challenge: json.text(of: "challenge"))
        copiesAllSettings = json["copiesAllSettings"]?.bool == true
        isStandby = json["standby"]?.bool == true
        (takesPeerAuthority, listsPeers) = (json["takesPeerCA"]?.bool == true, json["listsPeers"]?.bool == true)
        proxyKey = json.text(of: "proxyKey")
    }

    public var json: JSON {
        JSON([
            "secret": .string(Base64.encode(secret)), "name": .string(name), "peerURL": .string(peerAddress.description),
            "zone": .string(zone), "replaces": .string(replaces), "challenge": .string(challenge),
            "copiesAllSettings": .bool(copiesAllSettings), "standby": .bool(isStandby), "takesPeerCA": .bool(takesPeerAuthority),
            "listsPeers": .bool(listsPeers), "proxyKey": .string(proxyKey),
        ])
    }
}

public struct Withdrawal: Equatable, Sendable {
    public let secret: [UInt8]

    public init(secret: [UInt8]) { self.secret = secret }

    public init(_ json: JSON) { secret = json.secret }

    public var json: JSON { JSON(["secret": .string(Base64.encode(secret))]) }
}

public struct MemberGrant: Equatable, Sendable {
    public var initialCluster: String
    public var settings: [String: String]
    /// The contents of ``PKIDirectory/sharedNames``; at most the peer CA if the operator supplies the certificates.
    public var files: [String: String]
    public var warnings: [String]
    /// The contents of the ``SettingFiles``, by name. nil from earlier releases, which send a fixed list of settings.
    public var settingFiles: [String: [UInt8]]?
    /// False from earlier releases, which add an ordinary learner whatever was requested.
    public var isStandby: Bool = false
    /// The second member must not wait for a third, which `max-learners` would keep out.
    public var isVoterAtOnce: Bool = false
    /// Whether the joiner compares a peer's address with its certificate, as the members of an adopted cluster may.
    public var verifiesPeerAddresses: Bool = false
    /// The cluster record; null from earlier releases.
    public var record: JSON = .null

    public init(initialCluster: String, settings: [String: String], files: [String: String], warnings: [String]) {
        self.initialCluster = initialCluster
        self.settings = settings
        self.files = files
        self.warnings = warnings
    }

    public init(_ json: JSON) {
        self.init(
            initialCluster: json.text(of: "initialCluster"), settings: json.table(of: "settings"), files: json.table(of: "files"),
            warnings: json.texts(of: "warnings"))
        record = json["record"] ?? .null
        isVoterAtOnce = json["voter"]?.bool == true
        isStandby = json["standby"]?.bool == true
        verifiesPeerAddresses = json["verifiesPeerAddresses"]?.bool == true
        guard json["settingFiles"]?.object != nil else { return }
        settingFiles = json.table(of: "settingFiles").compactMapValues { Array($0.utf8).withUnsafeBytes(Base64.decode) }
    }

    public var json: JSON {
        JSON([
            "initialCluster": .string(initialCluster), "settings": JSON.strings(settings), "files": JSON.strings(files),
            "warnings": .array(warnings.map(JSON.string)), "voter": .bool(isVoterAtOnce),
            "record": record, "standby": .bool(isStandby), "verifiesPeerAddresses": .bool(verifiesPeerAddresses),
            "settingFiles": settingFiles.map { JSON.strings($0.mapValues { Base64.encode($0) }) } ?? .null,
        ])
    }
}

public struct ProxyJoinRequest: Equatable, Sendable {
    public var secret: [UInt8]
    public var expiry: Int64
    public var name: String

    public init(_ token: JoinToken, name: String) { (secret, expiry, self.name) = (token.secret, token.expiry, name) }

    public init(_ json: JSON) throws(EnrolmentError) {
        guard let time = Int64(json.text(of: "expiry")), NodeName.isValid(json.text(of: "name")) else {
            throw EnrolmentError("the join request is malformed")
        }
        (secret, expiry, name) = (json.secret, time, json.text(of: "name"))
    }

    public var json: JSON {
        JSON(["secret": .string(Base64.encode(secret)), "expiry": .string(String(expiry)), "name": .string(name)])
    }
}

public struct ProxyGrant: Equatable, Sendable {
    /// PEM. Both are empty if the operator supplies the certificates.
    public var certificate: String
    public var authorities: String
    public var endpoints: [String]

    public init(certificate: String, authorities: String, endpoints: [String]) {
        self.certificate = certificate
        self.authorities = authorities
        self.endpoints = endpoints
    }

    public init(_ json: JSON) {
        self.init(certificate: json.text(of: "cert"), authorities: json.text(of: "ca"), endpoints: json.texts(of: "endpoints"))
    }

    public var json: JSON {
        JSON(["cert": .string(certificate), "ca": .string(authorities), "endpoints": .array(endpoints.map(JSON.string))])
    }
}

extension JSON {
    public init(_ fields: KeyValuePairs<String, JSON>) { self = .object(fields.map { Field($0.key, $0.value) }) }

    func table(of name: String) -> [String: String] { self[name]?.strings ?? [:] }

    /// Empty unless the field is a string.
    public func text(of name: String) -> String { self[name]?.string ?? "" }

    public func texts(of name: String) -> [String] { (self[name]?.array ?? []).compactMap(\.string) }

    fileprivate var secret: [UInt8] { Array(text(of: "secret").utf8).withUnsafeBytes(Base64.decode) ?? [] }
}
