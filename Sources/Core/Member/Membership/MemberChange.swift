import Records

/// What a change of the cluster's members came to, for people.
public struct MemberChange: Equatable, Sendable {
    public enum Kind: Equatable, Sendable { case added, promoted, updated, removed }

    public var kind: Kind
    /// As it is after the change; one that was removed as it was before.
    public var member: MemberRecord

    public init(_ kind: Kind, _ member: MemberRecord) {
        self.kind = kind
        self.member = member
    }

    static func list(before: [MemberRecord], after: [MemberRecord]) -> [MemberChange] {
        let changed = after.compactMap { member -> MemberChange? in
            guard let old = before.first(where: { $0.id == member.id }) else { return MemberChange(.added, member) }
            if old.isLearner, !member.isLearner { return MemberChange(.promoted, member) }
            return old.peerURLs == member.peerURLs ? nil : MemberChange(.updated, member)
        }
        let gone = before.filter { member in !after.contains { $0.id == member.id } }
        return changed + gone.map { MemberChange(.removed, $0) }
    }
}
