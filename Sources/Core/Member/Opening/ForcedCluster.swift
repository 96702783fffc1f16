import Raft
import Records

/// Disaster recovery (`--force-new-cluster`): one member's data becomes a cluster of that member alone, whatever happened to the
/// others. Its whole log is committed, followed by entries that remove everybody else. etcd drops the entries past the commit index
/// instead, but a follower learns of a commit only after the leader has acknowledged it to the client.
struct ForcedCluster {
    /// What raft starts from.
    private(set) var state: PersistedState
    /// The part of it to be written to the log.
    private(set) var added: [Entry] = []

    /// - Parameter found: holds the entries from the snapshot's on, without gaps, up to the commit index at least.
    init(_ found: PersistedState, member: MemberID) {
        state = found
        state.hardState.commit = found.entries.last?.index ?? found.snapshotIndex
        // A crash may have torn off the hard state that followed the entries of a new term.
        if let term = found.entries.last?.term, term > found.hardState.term {
            (state.hardState.term, state.hardState.vote) = (term, 0)
        }
        cancelRemoval(of: member, after: found.hardState.commit)
        let members = ForcedCluster.members(state)
        if !members.voters.contains(member) {
            let own = MemberRecord(id: member, peerURLs: ForcedCluster.placeholderURLs)
            let context = MemberChangeContext(member: own, isPromotion: members.learners.contains(member))
            append(ConfigurationChange(steps: [.init(kind: .addVoter, member: member)], context: context.json))
        }
        for other in (members.voters.union(members.learners)).sorted() where other != member {
            append(ConfigurationChange(steps: [.init(kind: .remove, member: other)]))
        }
    }

    /// Committing the survivor's own removal would leave no member. An empty entry replaces it, and the rest of the log is written again.
    private mutating func cancelRemoval(of member: MemberID, after commit: LogIndex) {
        for (position, entry) in state.entries.enumerated() where entry.index > commit {
            let change = entry.kind == .normal ? nil : try? ConfigurationChange(decoding: entry.kind, entry.data)
            let removes = change?.steps.contains { $0.kind == .remove && $0.member == member } ?? false
            if removes { state.entries[position] = Entry(term: entry.term, index: entry.index, kind: .normal, data: []) }
            if removes || !added.isEmpty { added.append(state.entries[position]) }
        }
    }

    /// What etcd gives a member whose addition is not in its own log; the operator sets the real ones with `member update`.
    private static let placeholderURLs = ["http://localhost:2380", "http://localhost:7001"]

    private mutating func append(_ change: ConfigurationChange) {
        let (kind, data) = change.encoded()
        state.hardState.commit += 1
        let entry = Entry(term: state.hardState.term, index: state.hardState.commit, kind: kind, data: data)
        state.entries.append(entry)
        added.append(entry)
    }

    /// Who belongs to the cluster once everything committed is applied. Entries that cannot be read stop the member later.
    private static func members(_ state: PersistedState) -> (voters: Set<MemberID>, learners: Set<MemberID>) {
        var voters = Set(state.confState.voters + state.confState.votersOutgoing)
        var learners = Set(state.confState.learners)
        for entry in state.entries where entry.kind != .normal {
            guard let change = try? ConfigurationChange(decoding: entry.kind, entry.data) else { continue }
            for step in change.steps {
                switch step.kind {
                case .addVoter:
                    learners.remove(step.member)
                    voters.insert(step.member)
                case .addLearner: learners.insert(step.member)
                case .remove:
                    voters.remove(step.member)
                    learners.remove(step.member)
                case .update: break
                }
            }
        }
        return (voters, learners)
    }
}
