import Rebuild
import Records

/// Decides what a cluster from `quorate init --from` takes over. A successor stops the members of its predecessors and attracts
/// their proxies, so in doubt the new cluster is a copy.
public struct Succession: Equatable, Sendable {
    public enum Declaration: Sendable { case none, successor, copy }

    /// It succeeds the cluster that this host had a member of.
    public private(set) var replacesFormer: Bool = false
    /// It succeeds the cluster whose backup it is restored from.
    public private(set) var replacesSource: Bool = false
    /// This host's member belonged to the cluster of the backup, or to a predecessor or successor of it.
    public let isFormerRelated: Bool
    /// The members of the clusters to be replaced that still respond.
    public private(set) var responding: [MemberRecord] = []
    /// Completes "because".
    public private(set) var reason: String

    /// - Parameters:
    ///   - former: from the files of this host's earlier member, if it had one.
    ///   - source: of the backup; nil for a snapshot file, which does not name its cluster.
    ///   - probe: returns those of the members at whose peer URLs a process responds.
    public init(
        _ declaration: Declaration, former: ClusterRecord?, source: ClusterRecord?, peerURL: String,
        probe: ([MemberRecord]) -> [MemberRecord]
    ) {
        isFormerRelated = former.map { Self.isRelated($0, source, peerURL) } ?? false
        let hasAddress: Bool = former?.members.contains { $0.id == former?.member && $0.peerURLs.contains(peerURL) } == true
        switch declaration {
        case .copy: reason = "--copy was given"
        case .successor: (replacesFormer, replacesSource, reason) = (isFormerRelated, true, "--successor was given")
        case .none where former == nil: reason = "this host has no files of a former member"
        case .none where !hasAddress: reason = "this host's former member had another peer address"
        case .none:
            (replacesFormer, replacesSource) = (true, isFormerRelated)
            reason = "this host has a former member's files and peer address, and no old member responds"
        }
        var seen: Set<[String]> = []
        let members: [MemberRecord] = [replacesFormer ? former : nil, replacesSource ? source : nil].flatMap { $0?.members ?? [] }
        responding = probe(members.filter { seen.insert($0.peerURLs).inserted })
        guard declaration == .none, let member = responding.first else { return }
        (replacesFormer, replacesSource, responding) = (false, false, [])
        reason = "the old member at \(member.peerURLs.joined(separator: ",")) responds"
    }

    /// What the new cluster inherits. A copy keeps the revoked names too, because it may be given the same CA.
    /// - Parameter id: unique to this restore.
    public func record(former: ClusterRecord?, source: ClusterRecord?, id: String) -> ClusterRecord {
        let known: [ClusterRecord] = [replacesFormer || isFormerRelated ? former : nil, source].compactMap(\.self)
        let replaced: [ClusterRecord] = [replacesFormer ? former : nil, replacesSource ? source : nil].compactMap(\.self)
        var record: ClusterRecord = ClusterRecord()
        for other in known { record.merge(other) }
        let copyName: String = record.name.isEmpty ? "" : "copy-of-" + record.name.prefix(55)
        record.name = replaced.isEmpty ? copyName : replaced.map(\.name).first { !$0.isEmpty } ?? ""
        let predecessors: [UInt64] = replaced.map(\.lineage).sorted { $0.count < $1.count }.flatMap(\.self)
        record.origin = predecessors.isEmpty ? nil : RebuildRecord(id: id, command: "init", predecessors: predecessors)
        record.setFormerMembers(of: replaced)
        // The original's hosts must not be able to join a copy.
        record.policy = replaced.reduce(nil) { $0?.merging($1.policy) ?? $1.policy }
        record.backup = .best(of: replaced.reversed().map(\.backup) + known.map(\.backup.withoutDestination))
        record.settings = known.map(\.settings).last { !$0.isEmpty } ?? [:]
        return record
    }

    /// The index of the last of a host's earlier members that belonged to the restored cluster.
    /// - Parameters:
    ///   - formers: the newest last.
    ///   - source: nil for a snapshot file.
    ///   - snapshotMembers: the IDs in that file.
    ///   - isAfterCopy: the newest belonged to a copy of the one before.
    ///   - peerURL: of the new member.
    public static func formerMember(
        among formers: [ClusterRecord], source: ClusterRecord?, snapshotMembers: Set<UInt64>, isAfterCopy: Bool, peerURL: String
    ) -> Int? {
        let origin: ClusterRecord? =
            source ?? formers.last { !snapshotMembers.isDisjoint(with: ($0.members + $0.formerMembers).map(\.id)) }
        // The snapshot is not the copy's, and the files of an earlier release name no members.
        if origin == nil, isAfterCopy, formers.dropLast().last?.cluster == 0 { return formers.count - 2 }
        return formers.lastIndex { isRelated($0, origin, peerURL) }
    }

    private static func isRelated(_ former: ClusterRecord, _ source: ClusterRecord?, _ peerURL: String) -> Bool {
        guard let source else { return true }
        // The files of an earlier release name no cluster once their data directory is lost.
        guard former.cluster != 0 else {
            return source.members.isEmpty || source.members.contains { $0.peerURLs.contains(peerURL) }
        }
        return !Set(former.lineage).isDisjoint(with: source.lineage)
    }
}
