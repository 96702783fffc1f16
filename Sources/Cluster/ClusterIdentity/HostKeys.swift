import Bytes
import Records

/// The fingerprints of the keys that Quorate has issued to the members' hosts. It is part of the cluster record.
public struct HostKeys: Equatable, Sendable {
    private static let mostPerLabel: Int = 16
    /// Beyond this, the labels of former members are forgotten.
    private static let mostLabels: Int = 512
    private static let mostRevoked: Int = 4_000

    /// By the member's ID and by its name. A former member's stay, so that an interrupted removal can be completed.
    public private(set) var held: [String: Set<String>] = [:]
    /// The label under which each key was revoked; empty if that is not known yet.
    private var revocations: [String: String] = [:]

    public init() {}

    public var revoked: Set<String> { Set(revocations.keys) }
    public var revokedHosts: Set<String> { Set(revocations.values).subtracting([""]) }

    public func revoked(of label: String) -> Set<String> { Set(revocations.filter { $0.value == label }.keys) }

    public mutating func note(_ keys: Set<String>, of label: String) {
        let all: [String] = keys.union(held[label] ?? []).filter { revocations[$0] == nil }.sorted()
        held[label] = all.isEmpty ? nil : Set(all.prefix(Self.mostPerLabel))
    }

    /// Revokes a former member's keys, except those that a present member has used.
    public mutating func revoke(_ label: String, sparing spared: Set<String>, members: [MemberRecord]) {
        guard !members.contains(where: { $0.name == label }) else { return }
        let inUse: [String] = members.flatMap { held[MemberIdentity.text($0.id)] ?? [] }
        add(revocations: (held[label] ?? []).subtracting(inUse).subtracting(spared).map { ($0, label) })
    }

    public mutating func merge(revoked keys: [String]) { add(revocations: keys.map { ($0, "") }) }

    /// The order of merges does not matter.
    public mutating func merge(_ other: HostKeys) {
        add(revocations: other.revocations.map { ($0.key, $0.value) })
        for (label, keys) in other.held { note(keys, of: label) }
    }

    /// Files the members' keys under their names too, and keeps the table within its limit.
    /// - Parameter own: this host's key, which stays valid if a cluster is rebuilt on a host that was once removed.
    public mutating func update(members: [MemberRecord], own: String) {
        revocations[own] = nil
        for member in members { note(held[MemberIdentity.text(member.id)] ?? [], of: member.label) }
        let former: [String] = Set(held.keys).subtracting(members.flatMap { [$0.name, MemberIdentity.text($0.id)] }).sorted()
        for label in former.prefix(max(0, held.count - Self.mostLabels)) { held[label] = nil }
    }

    private mutating func add(revocations added: [(key: String, label: String)]) {
        let count: Int = revocations.count
        for (key, label) in added.sorted(by: <) where revocations[key] != nil || revocations.count < Self.mostRevoked {
            revocations[key] = max(revocations[key] ?? "", label)
        }
        if revocations.count > count { for label in Array(held.keys) { note([], of: label) } }
    }

    /// Empty for the record of an earlier release.
    init(_ json: JSON?) {
        add(revocations: (json?["revoked"]?.strings ?? [:]).map { ($0.key, $0.value) })
        for field in json?["held"]?.object ?? [] { note(Set(field.value.list(\.string) ?? []), of: field.name) }
    }

    var json: JSON {
        let hosts: [JSON.Field] = held.sorted { $0.key < $1.key }.map { JSON.Field($0.key, JSON(texts: $0.value.sorted())) }
        return .fields(["held": .object(hosts), "revoked": .strings(revocations)])
    }
}
