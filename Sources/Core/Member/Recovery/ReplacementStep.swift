import Records

/// The next change of membership in a replacement. It follows from the member list alone, so a request whose outcome is unknown is
/// never repeated blindly, and an interrupted repair resumes wherever it stopped.
public enum ReplacementStep: Equatable {
    case remove(UInt64)
    case addLearner
    /// The successor is in the cluster and has never run.
    case done(UInt64)
    /// Another member has the peer URLs.
    case conflict(MemberRecord)

    public init(_ record: ReplacementRecord, members: [MemberRecord]) {
        if members.contains(where: { $0.id == record.oldID }) {
            self = .remove(record.oldID)
        } else if let holder = members.first(where: { !Set($0.peerURLs).isDisjoint(with: record.peerURLs) }) {
            self = holder.isLearner && holder.name.isEmpty ? .done(holder.id) : .conflict(holder)
        } else {
            self = .addLearner
        }
    }
}
