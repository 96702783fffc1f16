import Bytes
import Enrolment
import Rebuild
import Records

/// What identifies a cluster beyond its data. `join` copies it, backups store it, and every restore checks it.
public struct ClusterRecord: Equatable, Sendable {
    public static let peerPath: String = "/members/record"
    static let format: UInt64 = 1
    private static let mostFormerMembers: Int = 64

    /// For people. Empty until the leader of a cluster from an earlier release has chosen one.
    public var name: String = ""
    /// 0 until the member has started.
    public var cluster: UInt64 = 0
    /// The member that keeps this copy.
    public var member: UInt64 = 0
    public var members: [MemberRecord] = []
    /// The recovery or restore that created the cluster, if one did.
    public var origin: RebuildRecord?
    /// The last members of the predecessors. A restored clone has the same predecessor ID as the original, but not the same addresses.
    public private(set) var formerMembers: [MemberRecord] = []
    public var revoked: Set<String> = []
    public var hostKeys = HostKeys()
    /// The fingerprint of the client CA that issues certificates; empty if the operator does.
    public var authority: String = ""
    /// The fingerprints of the CAs that rotations have replaced.
    public var retiredAuthorities: Set<String> = []
    public var backup: BackupDefaults = BackupDefaults([:])
    /// The cluster-wide settings that this member runs with, for a restore. They are never merged. Empty from earlier releases.
    public var settings: [String: String] = [:]
    /// nil if hosts join only with tokens.
    public var policy: PeerPolicy?

    public init() {}

    /// The clusters that this one has replaced, the newest last.
    public var predecessors: [UInt64] { origin?.predecessors ?? [] }
    /// Those and this cluster.
    public var lineage: [UInt64] { predecessors + (cluster == 0 ? [] : [cluster]) }

    /// For a cluster that the operator has not named.
    public static func defaultName(firstMember: String) -> String { "cluster-of-" + firstMember.prefix(52) }

    /// Adds what another copy knows. Nothing is ever dropped, so the order of merges does not matter.
    public mutating func merge(_ other: ClusterRecord) {
        name = [name, other.name].filter { !$0.isEmpty }.min() ?? ""
        origin = (origin ?? other.origin)?.merging(other.origin, in: cluster)
        if formerMembers.isEmpty { formerMembers = other.formerMembers }
        revoked.formUnion(other.revoked)
        hostKeys.merge(other.hostKeys)
        retiredAuthorities.formUnion(other.retiredAuthorities)
        policy = policy?.merging(other.policy) ?? other.policy
    }

    /// Remembers the members of these clusters and of their predecessors. When full, the oldest are dropped.
    public mutating func setFormerMembers(of replaced: [ClusterRecord]) {
        formerMembers = (replaced.flatMap(\.formerMembers) + replaced.flatMap(\.members)).suffix(Self.mostFormerMembers)
    }

    /// nil for a corrupt record, and for a format that is not known.
    public init?(_ json: JSON) {
        guard json["format"]?.uint64 == Self.format, let name = json["name"]?.string, let cluster = json["cluster"]?.id,
            let member = json["member"]?.id, let members = json["members"]?.list(\.member),
            let revoked = json["revoked"]?.list(\.string),
            let authority = json["ca"]?.string, let retired = json["retiredCAs"]?.list(\.string),
            let backup = json["backup"]?.strings
        else { return nil }
        (self.name, self.cluster, self.member, self.members) = (name, cluster, member, members)
        (self.revoked, self.authority, retiredAuthorities, self.backup) = (
            Set(revoked), authority, Set(retired), BackupDefaults(backup)
        )
        formerMembers = json["formerMembers"]?.list(\.member) ?? []
        settings = json["settings"]?.strings ?? [:]
        hostKeys = HostKeys(json["hostKeys"])
        policy = json["policy"].flatMap(PeerPolicy.init)
        guard (policy == nil) == (json["policy"] ?? .null == .null) else { return nil }
        origin = json["origin"].flatMap(RebuildRecord.init)
        guard (origin == nil) == (json["origin"] ?? .null == .null) else { return nil }
    }

    public var json: JSON {
        .fields([
            "format": .integer(Self.format), "name": .string(name), "cluster": .id(cluster), "member": .id(member),
            "members": .array(members.map(JSON.member)), "origin": origin?.json, "revoked": JSON(texts: revoked.sorted()),
            "formerMembers": .array(formerMembers.map(JSON.member)), "ca": .string(authority),
            "retiredCAs": JSON(texts: retiredAuthorities.sorted()), "backup": .strings(backup.values),
            "settings": .strings(settings), "policy": policy?.json, "hostKeys": hostKeys.json,
        ])
    }
}
