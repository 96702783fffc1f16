import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// Lets a lone member start whose log ends before what its page file has applied. In a cluster, ``LogCompleteness`` refuses such a log.
///
/// New entries would get the indexes of the lost ones and count as applied. No other member relies on this one's log, and the page file holds
/// what was committed, so the log continues after a snapshot of it.
struct LostLogEnd {
    let snapshots: SnapshotDirectory
    let pages: ReadTransaction
    let member: MemberID

    /// - Returns: where the member starts from instead of `found`, with an empty replay behind it; nil when nothing has to change.
    func bridge(
        _ log: inout WriteAheadLog, _ replay: Replay, _ found: FoundSnapshot
    ) throws(MemberFailure) -> (found: FoundSnapshot, replay: Replay)? {
        let last = found.marker.index + LogIndex(replay.entries.count)
        let applied: LogIndex
        var bridged = found
        do {
            applied = try SmallBuckets.consistentIndex(pages)
            guard applied > last else { return nil }
            bridged.membership.members = try SmallBuckets.members(pages)
            bridged.marker.term = max(try SmallBuckets.term(pages), replay.entries.last?.term ?? found.marker.term, 1)
        } catch {
            throw .pageFile("\(error)")
        }
        // The page file of a repaired member may be ahead of its log.
        guard bridged.membership.members.count == 1 else { return nil }
        guard bridged.membership.members[0].id == member else { throw .pageFile("the page file belongs to another member") }
        bridged.marker.index = applied
        bridged.confState = ConfState(voters: [member])
        bridged.marker.confState = bridged.confState
        let snapshot = Snapshot(
            index: applied, term: bridged.marker.term, confState: bridged.confState, data: bridged.membership.v2Store)
        do throws(SnapshotError) { try snapshots.save(snapshot) } catch { throw .snapshot(error) }
        var rest = Replay()
        rest.hardState = replay.hardState
        rest.hardState.term = max(rest.hardState.term, bridged.marker.term)
        rest.hardState.commit = applied
        do throws(WALError) {
            // In this order: a commit index that the log does not reach yet would look like damage.
            try log.saveSnapshotMarker(bridged.marker)
            try log.append(rest.hardState, [], sync: true)
        } catch {
            throw .log(error)
        }
        return (bridged, rest)
    }
}
