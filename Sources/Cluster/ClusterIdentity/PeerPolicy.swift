import Bytes
import Enrolment
import Rebuild
import Records

/// Which hosts may join with a secret instead of a token. It is part of the cluster record, and so holds nothing confidential.
public struct PeerPolicy: Equatable, Sendable {
    /// What the cluster keeps of a secret, in base64.
    public struct Keys: Equatable, Sendable {
        /// The public keys that verify the two roles.
        public let member: String
        public let proxy: String
        /// The cluster's own private key, encrypted under the peer CA's key.
        public let sealed: String
        /// The fingerprint of the client CA at that time.
        public let authority: String

        public init(member: String, proxy: String, sealed: String, authority: String) {
            (self.member, self.proxy, self.sealed, self.authority) = (member, proxy, sealed, authority)
        }

        public subscript(role: JoinToken.Role) -> String { role == .member ? member : proxy }
    }

    /// Beyond this, every revocation disables the members' secret.
    private static let mostHolders: Int = 256
    /// Two for each replaced secret. Beyond this, no new secret is accepted.
    private static let mostDisabled: Int = 4_000

    /// Client URLs.
    public private(set) var peers: [String] = []
    private var peersVersion: UInt64 = 0
    public private(set) var keys: Keys = Keys(member: "", proxy: "", sealed: "", authority: "")
    private var keysVersion: UInt64 = 0
    /// The number of names that were revoked before the secret was set. That set only grows.
    private var revokedBefore: UInt64 = 0
    /// The names of the members since then.
    private var holders: Set<String> = []
    /// The public keys that were replaced or switched off.
    private var disabled: Set<String> = []
    /// `URL` for each peer that has had a member, and `URL@ID` if it has had one in the cluster with that ID.
    private var joined: Set<String> = []
    /// The ID to which the first hosts promised themselves; 0 if the cluster began otherwise.
    public var bootstrap: UInt64 = 0

    public init() {}

    // MARK: Changes

    public mutating func set(peers: [String]) {
        if peers != self.peers { (self.peers, peersVersion) = (peers, peersVersion &+ 1) }
    }

    /// Setting the present secret again enables nothing. It only seals the key anew after a restore with new CAs.
    public mutating func set(_ new: Keys, in record: ClusterRecord) throws(EnrolmentError) {
        if disabled.contains(new.member) || new.member == keys.member, let reason = whyDisabled(new.member, .member, in: record) {
            throw EnrolmentError("\(reason), and cannot be used again: create a new one")
        }
        if new.member != keys.member {
            guard disabled.count < Self.mostDisabled else { throw EnrolmentError("too many secrets were replaced: use tokens") }
            if !keys.member.isEmpty { disabled.formUnion([keys.member, keys.proxy]) }
            (revokedBefore, holders) = (UInt64(record.revoked.count), [])
        }
        if new != keys { (keys, keysVersion) = (new, keysVersion &+ 1) }
    }

    public mutating func disable(_ role: JoinToken.Role) { disabled.insert(keys[role]) }

    /// For a copy from the backups, which may be another cluster's.
    public mutating func disableKeys(as other: PeerPolicy?) { disabled.formUnion(other?.disabled ?? []) }

    /// Notes the record's members, and forgets the peers that are no longer listed.
    public mutating func update(from record: ClusterRecord) {
        addHolders(record.members.map(\.name).filter { !$0.isEmpty && !record.revoked.contains($0) })
        joined.formUnion(record.members.flatMap(\.clientURLs).flatMap { [$0, Self.entry($0, record)] })
        joined.formIntersection(peers.flatMap { [$0, Self.entry($0, record)] })
    }

    /// The order of merges does not matter.
    public func merging(_ other: PeerPolicy?) -> PeerPolicy {
        guard let other else { return self }
        let isNewer: Bool = (keysVersion, keys.member, keys.sealed) > (other.keysVersion, other.keys.member, other.keys.sealed)
        var merged: PeerPolicy = isNewer ? self : other
        if keys.member == other.keys.member {
            merged.revokedBefore = min(revokedBefore, other.revokedBefore)
            merged.addHolders(holders.union(other.holders))
        }
        let list: PeerPolicy = (peersVersion, peers.joined()) > (other.peersVersion, other.peers.joined()) ? self : other
        (merged.peers, merged.peersVersion) = (list.peers, list.peersVersion)
        (merged.disabled, merged.joined) = (disabled.union(other.disabled), joined.union(other.joined))
        merged.bootstrap = max(bootstrap, other.bootstrap)
        return merged
    }

    private mutating func addHolders(_ names: some Sequence<String>) {
        holders = Set(holders.union(names).sorted().prefix(Self.mostHolders))
    }

    private static func entry(_ peer: String, _ record: ClusterRecord) -> String {
        peer + "@" + MemberIdentity.text(record.cluster)
    }

    // MARK: Decisions

    /// Whether the operator's changes in `other` have arrived here.
    public func includes(_ other: PeerPolicy) -> Bool {
        peers == other.peers && keys == other.keys && disabled.isSuperset(of: other.disabled)
    }

    /// Why the secret with this public key admits no host in this role; nil if it does.
    public func refusal(of key: String, _ role: JoinToken.Role, in record: ClusterRecord) -> String? {
        guard key == keys[role] || disabled.contains(key) else { return "the cluster has another secret" }
        return whyDisabled(key, role, in: record)
            ?? (keys.authority == record.authority ? nil : "the secret was set before the cluster got new CAs")
    }

    private func whyDisabled(_ key: String, _ role: JoinToken.Role, in record: ClusterRecord) -> String? {
        if disabled.contains(key) { return key == keys[role] ? "the secret was switched off" : "the secret was replaced" }
        if record.retiredAuthorities.contains(keys.authority) { return "the secret was disabled by a rotation of the CAs" }
        let mayBeKnown: Bool = role == .proxy || holders.count >= Self.mostHolders || !holders.isDisjoint(with: record.revoked)
        return mayBeKnown && record.revoked.count > revokedBefore ? "the secret was disabled by a revocation" : nil
    }

    /// For a peer that has no member now. One that was lost in a recovery or a restore was not removed.
    public func wasRemoved(_ peer: String, from record: ClusterRecord) -> Bool {
        joined.contains(Self.entry(peer, record))
            || joined.contains(peer) && !record.formerMembers.contains { $0.clientURLs.contains(peer) }
    }

    // MARK: Encoding

    public init?(_ json: JSON) {
        guard let peers = json["peers"]?.list(\.string), let peersVersion = json["peersVersion"]?.uint64,
            let keysVersion = json["keysVersion"]?.uint64, let revokedBefore = json["revokedBefore"]?.uint64,
            let holders = json["holders"]?.list(\.string), let disabled = json["disabled"]?.list(\.string),
            let joined = json["joined"]?.list(\.string), let bootstrap = json["bootstrap"]?.id
        else { return nil }
        (self.peers, self.peersVersion, self.keysVersion, self.revokedBefore) = (peers, peersVersion, keysVersion, revokedBefore)
        (self.holders, self.disabled, self.joined, self.bootstrap) = (Set(holders), Set(disabled), Set(joined), bootstrap)
        keys = Keys(
            member: json.text(of: "memberKey"), proxy: json.text(of: "proxyKey"), sealed: json.text(of: "sealedKey"),
            authority: json.text(of: "ca"))
    }

    public var json: JSON {
        .fields([
            "peers": JSON(texts: peers), "peersVersion": .integer(peersVersion), "memberKey": .string(keys.member),
            "proxyKey": .string(keys.proxy), "sealedKey": .string(keys.sealed), "ca": .string(keys.authority),
            "keysVersion": .integer(keysVersion), "revokedBefore": .integer(revokedBefore),
            "holders": JSON(texts: holders.sorted()), "disabled": JSON(texts: disabled.sorted()),
            "joined": JSON(texts: joined.sorted()), "bootstrap": .id(bootstrap),
        ])
    }
}
