import Bytes
import Host
import LinuxHost

/// The state of one member token, kept by the member that issued it.
public struct Invitation: Equatable, Sendable {
    public static let longestSeconds: Int64 = 3_600
    /// How long after its expiry a redeemed invitation can be resumed.
    public static let resumptionSeconds: Int64 = 7 * 86_400

    /// Seconds since 1970.
    public var expiry: Int64
    /// The hash of the joiner's public key; empty until the token is redeemed.
    public var key: String = ""
    public var name: String = ""
    /// Chosen before the membership changes, so that an interrupted join adds no second member.
    public var memberID: UInt64?
    public var replacedID: UInt64?
    /// The membership no longer has it when a join is resumed.
    public var replacedLabel: String = ""
    /// The joiner has been sent the CA keys, so the token is spent even if the join is withdrawn.
    public var isGranted: Bool = false
    /// For a token that a listed peer has got with the secret: the only peer URL that it admits, and the secret's public key.
    /// Both are empty otherwise.
    public var peerURL: String = ""
    public var secretKey: String = ""

    public init(expiry: Int64) { self.expiry = expiry }
}

/// One file per invitation, named by the fingerprint of its secret.
public struct InvitationStore: Sendable {
    public let directory: String

    public func read(_ secret: [UInt8]) throws -> Invitation? { try read(name: JoinToken.fingerprint(secret)) }

    public func write(_ invitation: Invitation, _ secret: [UInt8]) throws(DiskError) {
        let id = { (id: UInt64?) in JSON.string(id.map { String($0, radix: 16) } ?? "") }
        let json = JSON([
            "expiry": .string(String(invitation.expiry)), "key": .string(invitation.key), "name": .string(invitation.name),
            "member": id(invitation.memberID), "replaced": id(invitation.replacedID), "granted": .bool(invitation.isGranted),
            "peerURL": .string(invitation.peerURL), "secretKey": .string(invitation.secretKey),
            "replacedLabel": .string(invitation.replacedLabel),
        ])
        try PrivateFile.write(json.text() + "\n", to: directory + "/" + JoinToken.fingerprint(secret))
    }

    /// Skips unreadable files.
    public func all() -> [Invitation] { names.compactMap { try? read(name: $0) } }

    public func prune(now: Int64) throws(DiskError) {
        for name in names {
            guard let invitation = try? read(name: name), invitation.expiry < now - Invitation.resumptionSeconds else { continue }
            try LinuxDisk().removeDurably(directory + "/" + name)
        }
    }

    func discardUnused() throws(DiskError) { try discard(where: \.key.isEmpty) }

    public func discard(where isObsolete: (Invitation) -> Bool) throws(DiskError) {
        for name in names where (try? read(name: name)).map(isObsolete) == true {
            try LinuxDisk().removeDurably(directory + "/" + name)
        }
    }

    func discardAll() throws(DiskError) {
        for name in names { try LinuxDisk().removeDurably(directory + "/" + name) }
    }

    private var names: [String] { (try? LinuxDisk().list(directory)) ?? [] }

    private func read(name: String) throws -> Invitation? {
        let path = directory + "/" + name
        guard let bytes = try SmallFile.contentsIfPresent(path) else { return nil }
        guard let json = try? JSON(parsing: bytes), let expiry = Int64(json.text(of: "expiry")) else {
            throw EnrolmentError("\(path) is corrupt")
        }
        var invitation = Invitation(expiry: expiry)
        (invitation.key, invitation.name) = (json.text(of: "key"), json.text(of: "name"))
        invitation.memberID = UInt64(json.text(of: "member"), radix: 16)
        invitation.replacedID = UInt64(json.text(of: "replaced"), radix: 16)
        invitation.replacedLabel = json.text(of: "replacedLabel")
        invitation.isGranted = json["granted"]?.bool == true
        (invitation.peerURL, invitation.secretKey) = (json.text(of: "peerURL"), json.text(of: "secretKey"))
        return invitation
    }
}
