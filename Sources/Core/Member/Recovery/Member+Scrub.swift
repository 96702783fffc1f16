import Host
import Raft
import Records
import WAL

/// Finds damage in the WAL and the snapshot files while the member still has their content in memory, and writes them anew.
extension Member {
    /// On average, including the pause between two passes.
    private static let scrubbedBytesPerSecond: Int = 128 << 10

    func scrubIfDue(_ now: Instant) {
        guard let due = scrubDue, due <= now else { return }
        scrubDue = nil
        output.scrub = FileScrub(log, snapshotFiles, newestSnapshot: ownSnapshots.newest)
    }

    func scrubEnded(_ scrub: FileScrub, now: Instant) {
        scrubDue = settings.shortestScrubPause.map {
            now + max($0, .seconds(Int64(scrub.bytesRead / Self.scrubbedBytesPerSecond)))
        }
        guard !scrub.damage.isEmpty, log.isInPlace else { return }
        ownSnapshots.damage = scrub.damage
        output.events += scrub.damage.map(MemberEvent.damageFound)
    }

    /// Saves a snapshot that the page file covers, which makes all older files unnecessary.
    func replaceDamagedFiles(with snapshot: Snapshot) throws(MemberFailure) {
        let damage: [FileDamage] = ownSnapshots.damage
        let lost: [LogIndex]
        do { lost = try snapshotFiles.setAside(damage) } catch { throw .snapshot(error) }
        if snapshot.index > ownSnapshots.newest || lost.contains(snapshot.index) { try write(snapshot) }
        // Entries may have been dropped from memory before the damage was found. The next snapshot holds them back.
        guard raft.firstIndex <= snapshot.index + 1 else { return }
        ownSnapshots.damage = []
        guard damage.contains(where: \.isInLog) else { return output.events.append(.damagedFilesRewritten(true)) }
        let marker = SnapshotMarker(index: snapshot.index, term: snapshot.term, confState: snapshot.confState)
        let entries: [Entry] = raft.entries(after: snapshot.index, through: raft.lastIndex, maximumBytes: .max)
        do { output.events.append(.damagedFilesRewritten(try log.rewrite(from: marker, entries, damage: damage))) } catch {
            throw .log(error)
        }
    }
}
