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
        /// The log, if it is readable but shorter than the other files prove.
        var shortLog: Replay?
        var progress: (Int) -> Void = { _ in }

        fileprivate var snapshots: SnapshotDirectory { SnapshotDirectory(disk, path: directory.snapshotPath) }
    }

    private let source: Source
    private(set) var found = FoundSnapshot()
    private(set) var replay = Replay()
    private var damage: [FileDamage] = []
    /// A snapshot of the page file, which has no file yet.
    private var unsaved: Snapshot?
    /// Of an only member's log.
    private var lastIndex: LogIndex?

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
        if let stored, try continueAbstaining(from: stored) { return }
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

    /// The page file serves as the snapshot of a member that has lost the end of its log, but knows its term and its vote.
    private mutating func continueAbstaining(from stored: Stored) throws(MemberFailure) -> Bool {
        guard var log = source.shortLog, case .entries? = log.doubt, source.origin == nil, canSnapshot(stored),
            let confState = stored.confState, stored.membership.members.count > 1,
            max(log.entries.last?.term ?? 0, found.marker.term, 1) <= stored.term, stored.term <= log.hardState.term
        else { return false }
        unsaved = Snapshot(index: stored.index, term: stored.term, confState: confState, data: stored.membership.v2Store)
        try found.start(from: unsaved)
        damage = try scan(after: stored.index, syncedThrough: .max).damage
        log.dropEntries(through: .max)
        replay = log
        return true
    }

    private func canSnapshot(_ stored: Stored) -> Bool {
        found.userKeys == 0 && stored.index > 0 && (try? source.snapshots.newestOwnIndex()) ?? .max <= stored.index
    }

    /// No other member relies on an only member's log, so its page file can serve as the snapshot.
    private mutating func continueAlone(from stored: Stored) throws(MemberFailure) -> Bool {
        guard stored.membership.members.count == 1, let own = stored.membership.members.first, canSnapshot(stored) else {
            return false
        }
        // The second scan gives up on records that follow what looks like a torn write.
        for synced in [stored.index, 0] {
            let scan: DamageScan = try scan(after: stored.index, syncedThrough: synced)
            let term: Term = max(stored.term, scan.records.termBeforeStart, found.marker.term, 1)
            if synced > 0 { damage = scan.damage }
            guard let log = log(in: scan, term: term, isOnlyMember: true) else { continue }
            guard try LogMetadata(log.metadata, in: source.directory).member == own.id,
                log.entries.last?.index ?? stored.index >= log.lastAcknowledged?.lowerBound ?? 0
            else { return false }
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

    /// The log has lost its end, and nothing proves that the page file has all that was acknowledged.
    var mayHaveLostWrites: Bool {
        lastIndex ?? .max < found.marker.index && replay.lastAcknowledged?.upperBound != found.marker.index
    }

    /// Writes a new log, and then sets the damaged segments aside.
    func write(segmentSize: Int) throws(MemberFailure) -> [OpenedMember.Notice] {
        do { if let doubt = replay.doubt { try AbstentionRecord.add(doubt, source.disk, source.directory) } } catch {
            throw .disk(error)
        }
        do { if let unsaved { try source.snapshots.save(unsaved) } } catch { throw .snapshot(error) }
        do {
            try WriteAheadLog.rewrite(
                source.disk, source.directory.walPath, from: found.marker, replay, damage: damage, segmentSize: segmentSize)
        } catch { throw .log(error) }
        return found.notices + [.logRewritten(damage)]
            + (mayHaveLostWrites ? [.logEndLost(last: lastIndex ?? 0, applied: found.marker.index)] : [])
    }
}

private struct Stored {
    let index: LogIndex
    let term: Term
    let membership: MembershipRecord
    /// nil unless the members agree with the stored configuration, which etcd's may not.
    private(set) var confState: ConfState?

    init(_ pages: ReadTransaction) throws(MemberFailure) {
        do {
            (index, term) = try (SmallBuckets.consistentIndex(pages), SmallBuckets.term(pages))
            membership = try MembershipRecord(storedIn: pages)
            if try SmallBuckets.hasConfState(membership.confState, pages) { confState = membership.confState }
        } catch { throw .pageFile("\(error)") }
    }
}
