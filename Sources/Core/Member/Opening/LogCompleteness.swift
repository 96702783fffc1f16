import Host
import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// Looks in the page file, the snapshots and the log's trailer for proof that the log has lost entries.
///
/// An entry is applied only after it is durable in the log. A member whose log ends earlier has forgotten entries, and possibly votes, that
/// the others rely on, so it must neither vote nor serve.
struct LogCompleteness {
    private let directory: DataDirectory
    /// The last entry that this member applied from its own log; index 0 if that is unknown.
    private var applied: (index: LogIndex, term: Term) = (0, 0)
    /// The newest snapshot that this member took of its own state.
    private let snapshot: LogIndex

    /// - Parameter pages: nil if the page file is unreadable.
    init(_ disk: any Disk, _ directory: DataDirectory, pages: ReadTransaction?, origin: PageFileOrigin?) throws(MemberFailure) {
        self.directory = directory
        do throws(SnapshotError) {
            snapshot = try SnapshotDirectory(disk, path: directory.snapshotPath).newestOwnIndex()
        } catch {
            throw .snapshot(error)
        }
        guard let pages else { return }
        do {
            let index = try SmallBuckets.consistentIndex(pages)
            // No leader will bring an only member's log up to a repaired page file.
            if try index > origin?.repairedThrough ?? 0 || SmallBuckets.members(pages).count == 1 {
                applied = (index, try SmallBuckets.term(pages))
            }
        } catch {
            throw .pageFile("\(directory.pageFilePath): \(error)")
        }
    }

    /// Why the log, read from the snapshot at `start`, cannot be complete; nil if nothing contradicts it.
    func contradiction(of replay: Replay, from start: LogIndex) -> String? {
        let last = start + LogIndex(replay.entries.count)
        if applied.index > last {
            return "it ends at index \(last), but \(directory.pageFilePath) has applied entries up to \(applied.index)"
        }
        if let acknowledged = replay.lastAcknowledged?.lowerBound, acknowledged > last {
            return "it ends at index \(last), but entries up to \(acknowledged) were acknowledged"
        }
        if snapshot > last {
            return "it ends at index \(last), but \(directory.snapshotPath) has a snapshot at index \(snapshot)"
        }
        guard applied.index > max(start, replay.hardState.commit) else { return nil }
        let term = replay.entries[Int(applied.index - start - 1)].term
        guard applied.term > term else { return nil }
        return
            "its entry \(applied.index) has term \(term), but \(directory.pageFilePath) has applied one of term \(applied.term)"
    }
}
