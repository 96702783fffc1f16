import EtcdAPI
import Raft
import Records

/// What a directory may hold that a member cannot go on with, found before the member takes part in anything.
struct ForeignContents {
    let confState: ConfState
    /// Users' keys in the v2 store of the newest snapshot.
    let userKeys: Int
    /// After the newest snapshot.
    let entries: [Entry]
    /// What the cluster agreed on by the page file.
    let clusterVersion: ClusterVersion?
    let downgrade: DowngradeRecord?
    /// The newest entry that the page file holds.
    let applied: LogIndex
    /// The page file was written by Quorate or by etcd since 3.5.
    let hasServed: Bool
    /// The newest write of users through the v2 API that this member passed over.
    let passedOver: LogIndex

    /// Why a member that behaves as this release does not start; empty where it does.
    func refusals(behavingAs release: ClusterVersion) -> [String] {
        var reasons: [String] = []
        if let reason = release.refusal(of: clusterVersion, downgrade) { reasons.append(reason) }
        if !confState.votersOutgoing.isEmpty || !confState.learnersNext.isEmpty {
            reasons.append("the newest snapshot has a joint configuration, which etcd does not support")
        }
        if userKeys > 0 {
            reasons.append("the newest snapshot contains \(userKeys) user keys of the v2 API, which is not supported")
        }
        var bare = 0
        for entry in entries {
            if entry.kind != .normal {
                if let reason = ForeignContents.refusal(of: entry) { reasons.append("entry \(entry.index): \(reason)") }
            } else if let request = ForeignContents.bareV2(entry) {
                if request.writesUserKeys, !isPassedOver(entry.index) {
                    reasons.append("entry \(entry.index): a v2 write to \(request.path)")
                }
                bare += 1
            } else if entry.index > applied,
                case .clusterVersionSet(let set)? = (try? InternalRaftRequest(outline: entry.data))?.request,
                let reason = (try? ClusterVersion(parsing: set.ver))?.refusalAsUnknown("the cluster")
            {
                reasons.append("entry \(entry.index): \(reason)")
            }
        }
        if bare > 0, release >= ClusterVersion(3, 7) {
            reasons.append(
                "\(bare) of the entries after the newest snapshot are v2 requests of etcd 3.5, which 3.7 members cannot read: let it "
                    + "write a snapshot as a 3.6 member first (--snapshot-count)")
        }
        return reasons
    }

    /// A member that serves does not end by what others write, so it starts again over it. What etcd applied in this directory is another
    /// matter: its users' keys would be lost here.
    private func isPassedOver(_ index: LogIndex) -> Bool { hasServed && (index > applied || index <= passedOver) }

    /// etcd proposes changes of one member in their first form, and stops at any other.
    static func refusal(of entry: Entry) -> String? {
        if entry.kind == .configurationChange { return nil }
        return "a joint configuration change, which etcd does not support"
    }

    private static func bareV2(_ entry: Entry) -> V2Request? {
        guard !entry.data.isEmpty, (try? InternalRaftRequest(outline: entry.data)) == nil else { return nil }
        return try? V2Request(decoding: entry.data)
    }
}
