import Bytes
import ClusterAccess
import CommandLine
import DataFiles
import EtcdAPI
import LinuxHost
import PageStore

/// Reads the selected keys from one timeline's files, and records which files are unreadable.
final class TimelineReader: HistoryReader {
    private let call: BackupCall
    private let collection: BackupCollection
    private let files: ChangeFiles
    private let selector: KeySelection.Selector
    private(set) var usable: UsableFiles
    private(set) var firstFailure: CommandFailure?
    private(set) var failures: Int = 0
    private(set) var hasRead: Bool = false

    /// With the wrong key, every file would be downloaded in vain.
    private var isUndecryptable: Bool { !hasRead && failures >= 10 && usable.timeline.fulls.allSatisfy(\.isEncrypted) }

    init(_ timeline: BackupTimeline, in collection: BackupCollection, _ selector: KeySelection.Selector, _ call: BackupCall) {
        (self.call, self.collection, self.selector) = (call, collection, selector)
        (files, usable) = (ChangeFiles(of: timeline.id, in: collection), UsableFiles(timeline: timeline))
    }

    func prefetch(_ ranges: [ClosedRange<Int64>]) { files.prefetch(ranges) }

    func changes(_ range: ClosedRange<Int64>) throws(CommandFailure) -> (rows: [Row], moments: [ChangeSegment.Moment])? {
        try call.run.deliver()
        guard !isUndecryptable else { return nil }
        do throws(CommandFailure) {
            let segment: ChangeSegment = try files.segment(range)
            var rows: [Row] = []
            for row in segment.rows {
                guard var pair = try? KeyValue(decoding: row.value), range.contains(row.revision) else {
                    throw CommandFailure("\(segment.fileName): invalid row")
                }
                pair.modRevision = row.revision
                if selector.contains(pair.key) { rows.append((pair, row.key.count > 17)) }
            }
            hasRead = true
            return (rows, segment.moments)
        } catch {
            usable.damagedChanges.insert(range)
            try record(error)
            return nil
        }
    }

    func open(_ full: BackupManifest, _ body: (Rows) throws(CommandFailure) -> Void) throws(CommandFailure) {
        try call.run.deliver()
        let point = RestorationPoint(collection, usable.timeline, full)
        let scratch: ScratchDirectory = try call.scratch(for: point)
        defer { scratch.remove() }
        let pages: ReadTransaction
        do throws(CommandFailure) {
            try BackupRestoration(point, on: LinuxDisk()).unpack(to: scratch.database)
            pages = try SnapshotKeys.open(scratch.database)
        } catch {
            usable.damagedBackups.insert(full.id)
            return try record(error)
        }
        hasRead = true
        try body { (visit) throws(CommandFailure) in
            try SnapshotKeys.forEachRow(pages, "backup \(full.id)") { _, pair, isDeletion in
                if selector.contains(pair.key) { visit((pair, isDeletion)) }
            }
        }
    }

    private func record(_ failure: CommandFailure) throws(CommandFailure) {
        if failure.exitCode != 1, let full = usable.timeline.fulls.first {
            try RestorationPoint(collection, usable.timeline, full).checkStorage()
        }
        (firstFailure, failures) = (firstFailure ?? failure, failures + 1)
    }
}
