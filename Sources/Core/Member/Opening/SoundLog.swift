import Host
import Raft
import Records
import StateMachine
import WAL

/// What a stopped member's log says about its cluster, read without the page file unless that has to supply a ``PageFileSnapshot``.
public struct SoundLog {
    public let memberID: MemberID
    public let clusterID: UInt64
    /// The other members, as of the end of the log.
    public let others: [MemberRecord]
    /// Those as of the commit index, and those that later entries add.
    public private(set) var members: [MemberRecord] = []
    /// The voters as of the commit index, and after each later change. Other members may have committed those changes.
    public private(set) var voterSets: [[MemberID]] = []
    public let lastTerm: Term
    public let lastIndex: LogIndex
    /// A start needs a page file that is not older than this snapshot.
    public let snapshotIndex: LogIndex
    public let mayHaveLostRecords: Bool

    /// Throws if records are damaged that the member needs.
    public init(_ directory: DataDirectory, on disk: any Disk) throws(MemberFailure) {
        var (found, replay): (FoundSnapshot, Replay) = (FoundSnapshot(), Replay())
        do throws(MemberFailure) {
            found = try FoundSnapshot(newestIn: directory, on: disk)
            do throws(WALError) { replay = try WriteAheadLog.read(disk, directory.walPath, from: found.logStart) } catch {
                throw .log(error)
            }
        } catch {
            let salvage = try LogSalvage(after: error, LogSalvage.Source(disk: disk, directory: directory))
            (found, replay) = (salvage.found, salvage.replay)
        }
        replay.dropEntries(through: found.marker.index)
        let completeness = try LogCompleteness(disk, directory, pages: nil, origin: nil)
        if let reason = completeness.contradiction(of: replay, from: found.marker.index) {
            throw .log(.entriesLost(directory: directory.walPath, reason: reason))
        }
        let metadata = try LogMetadata(replay.metadata, in: directory)
        memberID = metadata.member
        clusterID = metadata.cluster
        mayHaveLostRecords = replay.doubt != nil
        snapshotIndex = found.marker.index
        (lastTerm, lastIndex) = replay.entries.last.map { ($0.term, $0.index) } ?? (found.marker.term, found.marker.index)
        var states: [Membership] = [Membership(found.membership, learnerLimit: .max)]
        var membership: Membership = states[0]
        for entry in replay.entries where entry.kind != .normal {
            // A change that the cluster refused is refused here too.
            if let change = try? ConfigurationChange(decoding: entry.kind, entry.data) { try? membership.apply(change) }
            states = (entry.index > replay.hardState.commit ? states : []) + [membership]
        }
        others = membership.members.filter { $0.id != metadata.member }
        voterSets = states.map { $0.voters.map(\.id) }
        for member in states.flatMap(\.members) where !members.contains(where: { $0.id == member.id }) { members.append(member) }
    }
}
