import Host
import Raft
import Records
import WAL

/// Finds damage in the WAL and the snapshot files while the member still has their content in memory, and writes them anew.
/// Damage in the page file stops the member for a repair.
extension Member {
    /// On average, including the pause between two passes.
    private static let scrubbedBytesPerSecond: Int = 128 << 10

    func scrubIfDue(_ now: Instant) {
        guard let due = scrubDue, due <= now else { return }
        scrubDue = nil
        output.scrub = Scrub(FileScrub(log, snapshotFiles, newestSnapshot: ownSnapshots.newest), on: opening.disk)
    }

    func scrubEnded(_ scrub: Scrub, now: Instant) throws(MemberFailure) {
        if let failure = scrub.failure { throw .store("\(failure)") }
        for offset in scrub.pages.rewritten {
            let damage = FileDamage(path: opening.directory.pageFilePath, offset: offset, reason: "the disk has not kept a page")
            output.events += [.damageFound(damage), .damagedFilesRewritten(true)]
        }
        scrubDue = settings.shortestScrubPause.map {
            now + max($0, .seconds(Int64(scrub.bytesRead / Self.scrubbedBytesPerSecond)))
        }
        guard !scrub.files.damage.isEmpty, log.isInPlace else { return }
        ownSnapshots.damage = scrub.files.damage
        output.events += scrub.files.damage.map(MemberEvent.damageFound)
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
