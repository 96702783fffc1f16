import Host
import PageStore
import Raft
import Records
import StoredCluster
import WAL

/// What a member needs of a damaged log, if all of that is intact: a snapshot that the page file covers, and the log after it.
struct LogSalvage {
    struct Source {
        let disk: any Disk
        let directory: DataDirectory
        /// nil if the page file is to be replaced by one that covers the snapshot.
        var pages: ReadTransaction?
        var origin: PageFileOrigin?
        /// Stands in for the WAL's metadata if no copy of that is intact.
        var identity: LogMetadata?
        var progress: (Int) -> Void = { _ in }

        fileprivate var snapshots: SnapshotDirectory { SnapshotDirectory(disk, path: directory.snapshotPath) }
    }

    private let source: Source
    private(set) var found = FoundSnapshot()
    private(set) var replay = Replay()
    private var damage: [FileDamage] = []
    /// An only member's snapshot of its page file, which has no file yet.
    private var unsaved: Snapshot?
    private var lastIndex: LogIndex = 0

    /// Throws `failure` unless the log can be salvaged. A read error that has proven to be damage is thrown as damage.
    init(after failure: MemberFailure, _ source: Source) throws(MemberFailure) {
        self.source = source
        guard case .log(let error) = failure else { throw failure }
        if case .disk(let cause) = error, !cause.isFailedRead { throw failure }
        let stored: Stored? = try source.pages.map(Stored.init)
        let loaded: SnapshotDirectory.Loaded
        do { loaded = try source.snapshots.loadNewest { $1 <= stored?.index ?? .max } } catch { throw .snapshot(error) }
        found.broken = loaded.broken
        try found.start(from: loaded.snapshot)
        let scan: DamageScan = try scan(after: found.marker.index, syncedThrough: 0)
        damage = scan.damage
        if !damage.isEmpty || scan.hasSequenceGap, let log = log(in: scan, term: found.marker.term, isOnlyMember: false),
            try LogCompleteness(source.disk, source.directory, pages: source.pages, origin: source.origin)
                .contradiction(of: log, from: found.marker.index) == nil
        {
            replay = log
            return
        }
        var proven: MemberFailure = failure
        if case .disk = error {
            guard let last = damage.last else { throw failure }
            proven = .log(.corrupt(file: last.path, offset: last.offset, reason: last.reason))
        }
        guard let stored, try continueAlone(from: stored) else { throw proven }
    }

    /// No other member relies on an only member's log, so its page file can serve as the snapshot.
    private mutating func continueAlone(from stored: Stored) throws(MemberFailure) -> Bool {
        guard stored.membership.members.count == 1, let own = stored.membership.members.first, found.userKeys == 0,
            stored.index > 0, let newest = try? source.snapshots.newestOwnIndex(), newest <= stored.index
        else { return false }
        // The second scan gives up on records that follow what looks like a torn write.
        for synced in [stored.index, 0] {
            let scan: DamageScan = try scan(after: stored.index, syncedThrough: synced)
            let term: Term = max(stored.term, scan.records.termBeforeStart, found.marker.term, 1)
            if synced > 0 { damage = scan.damage }
            guard let log = log(in: scan, term: term, isOnlyMember: true) else { continue }
            guard try LogMetadata(log.metadata, in: source.directory).member == own.id else { return false }
            unsaved = Snapshot(
                index: stored.index, term: term, confState: ConfState(voters: [own.id]), data: stored.membership.v2Store)
            try found.start(from: unsaved)
            (replay, lastIndex) = (log, scan.records.lastIndex)
            return true
        }
        return false
    }

    private func scan(after start: LogIndex, syncedThrough: LogIndex) throws(MemberFailure) -> DamageScan {
        do {
            return try DamageScan(
                source.disk, source.directory.walPath, after: start, syncedThrough: syncedThrough, progress: source.progress)
        } catch { throw .log(error) }
    }

    private func log(in scan: DamageScan, term: Term, isOnlyMember: Bool) -> Replay? {
        guard var log = scan.records.log(snapshotTerm: term, isOnlyMember: isOnlyMember) else { return nil }
        if log.metadata.isEmpty { log.metadata = source.identity?.encoded() ?? [] }
        return log.metadata.isEmpty ? nil : log
    }

    /// Writes a new log, and then sets the damaged segments aside.
    func write(segmentSize: Int) throws(MemberFailure) -> [OpenedMember.Notice] {
        do { if let unsaved { try source.snapshots.save(unsaved) } } catch { throw .snapshot(error) }
        do {
            try WriteAheadLog.rewrite(
                source.disk, source.directory.walPath, from: found.marker, replay, damage: damage, segmentSize: segmentSize)
        } catch { throw .log(error) }
        let hasLostEnd: Bool = unsaved != nil && lastIndex < found.marker.index
        return found.notices + [.logRewritten(damage)]
            + (hasLostEnd ? [.logEndLost(last: lastIndex, applied: found.marker.index)] : [])
    }
}

private struct Stored {
    let index: LogIndex
    let term: Term
    let membership: MembershipRecord

    init(_ pages: ReadTransaction) throws(MemberFailure) {
        do {
            (index, term) = try (SmallBuckets.consistentIndex(pages), SmallBuckets.term(pages))
            membership = try MembershipRecord(storedIn: pages)
        } catch { throw .pageFile("\(error)") }
    }
}
