import MVCC
import Raft

/// What one member holds at a checkpoint, or at a revision.
public struct DataDigest: Equatable, Sendable {
    /// etcd's hash at the revision; nil if that revision has been compacted since.
    public var keys: KeyValueHash?
    /// Covers every readable revision, which etcd's hash does not. nil from etcd and from releases without checkpoints.
    public var history: UInt32?
    /// nil from etcd and from releases without checkpoints.
    public var checkpoint: StateCheckpoint?
    /// The member whose page file this one received, until the copy has been verified.
    public var copiedFrom: MemberID?
    /// False for a member that does not identify itself as Quorate.
    public var isQuorate: Bool = true

    public init(keys: KeyValueHash?, history: UInt32? = nil, checkpoint: StateCheckpoint? = nil, copiedFrom: MemberID? = nil) {
        self.keys = keys
        self.history = history
        self.checkpoint = checkpoint
        self.copiedFrom = copiedFrom
    }

    /// nil if the two cannot be compared.
    func matches(_ other: DataDigest) -> Bool? {
        if let checkpoint, let theirs = other.checkpoint, !checkpoint.matches(theirs) { return false }
        return matchesKeys(of: other)
    }

    /// nil if the two cannot be compared.
    public func matchesKeys(of other: DataDigest) -> Bool? {
        guard let keys, let theirs = other.keys, keys.compactRevision == theirs.compactRevision, keys.revision == theirs.revision
        else { return nil }
        if let history, let theirs = other.history { return history == theirs }
        return keys.hash == theirs.hash ? true : keys.coversObsolete || theirs.coversObsolete ? nil : false
    }
}

/// A request for the digests of `members`, possibly including the member that sends it. Each gets one ``PeerReport/digest(round:from:_:)``.
public struct DigestQuery: Equatable, Sendable {
    public let round: UInt64
    /// Of the checkpoint. nil requests only the key hashes, which no client waits for.
    public let index: LogIndex?
    /// Of the key hashes; 0 for each member's newest.
    public let revision: Int64
    public let members: [MemberID]
    /// A periodic check: see ``BackgroundBudget/Priority/deferrable``.
    public let isDeferrable: Bool
}

public enum DigestResponse: Equatable, Sendable {
    case digest(DataDigest)
    /// The member has not reached the checkpoint's entry or the revision yet.
    case behind
    /// The member is past the entry and has no checkpoint for it, as after a restart or a snapshot.
    case missed
    case unreachable(reason: String)
}

extension Published {
    /// Whether a damaged member may copy the page file without the vote of a majority.
    public var hasSealedCopy: Bool {
        view.isSealed && !status.isKnownCorrupt && ![.disputed, .damaged, .forked, .contradicted].contains(status.hold)
    }

    /// The revision whose hashes belong to the digest at `index`; nil if it has none.
    public func revisionToHash(at index: LogIndex) -> Int64? {
        status.integrity.checkpoints.last { $0.index == index && $0.revision >= view.compactRevision }?.revision
    }

    public func digest(at index: LogIndex, _ hashes: KeyValueHashing.Hashes?) -> DigestResponse {
        guard let checkpoint = status.integrity.checkpoints.last(where: { $0.index == index }) else {
            return status.appliedIndex < index ? .behind : .missed
        }
        return .digest(
            DataDigest(
                keys: hashes?.keys, history: hashes?.history, checkpoint: checkpoint, copiedFrom: status.integrity.copiedFrom))
    }
}
