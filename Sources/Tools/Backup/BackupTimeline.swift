import Bytes
import CommandLine
import Glibc

/// Full backups and changes that are known to be of one history. A cluster that was put back keeps its id and uses its revisions again, so
/// neither tells which changes belong behind which backup.
struct BackupTimeline: Equatable {
    /// How far changes were stored. Without it a quiet cluster, a service that was down and a lost last file would look the same.
    struct Head: Equatable {
        var revision: Int64
        /// Everything that had happened by then is stored.
        var time: Int64
        var authChanges: [AuthChange] = []
    }

    /// When it began, in microseconds of the Unix epoch; 0 for files that name no timeline.
    var id: Int64 = 0
    /// Oldest first.
    var fulls: [BackupManifest] = []
    /// Revisions of the files of changes, in their order.
    var changes: [ClosedRange<Int64>] = []
    var head: Head?
    /// The numbers of the further heads in a storage that forbids overwriting, ascending.
    var headVersions: [Int64] = []

    static func newID() -> Int64 {
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        return max(1, Int64(now.tv_sec) * 1_000_000 + Int64(now.tv_nsec) / 1_000)
    }

    /// In seconds of the Unix epoch.
    var beginning: Int64 { id / 1_000_000 }
    var end: Int64 { max(head?.time ?? 0, fulls.last?.time ?? 0) }

    /// Whether two services recorded them at the same time. One service ends a timeline before it begins the next.
    func isConcurrent(with other: BackupTimeline) -> Bool {
        guard id != other.id, let head, let otherHead = other.head else { return false }
        return min(head.time, otherHead.time) > max(beginning, other.beginning)
    }

    func chain(after full: BackupManifest) -> BackupChain { BackupChain(changes, after: full.revision) }

    /// The first revisions behind a backup that were stored, should still be there, and are not.
    func missing(after full: BackupManifest) -> ClosedRange<Int64>? {
        let chain = chain(after: full)
        let last = changes.first { $0.lowerBound > chain.last }.map { $0.lowerBound - 1 } ?? head?.revision ?? 0
        guard last > chain.last else { return nil }
        let wereNeverStored = fulls.contains { $0.revision == last }
        let haveExpired = !changes.contains { $0.lowerBound <= chain.last } && fulls.contains { $0.revision >= last }
        return wereNeverStored || haveExpired ? nil : (chain.last + 1)...last
    }
}

extension BackupTimeline.Head {
    static func fileName(_ timeline: Int64, version: Int64? = nil) -> String {
        "head-\(timeline)\(version.map { "-\($0)" } ?? "").json"
    }

    /// nil for the names of other files.
    static func place(of name: String) -> (timeline: Int64, version: Int64?)? {
        let numbers = name.dropFirst(5).dropLast(5).split(separator: "-").compactMap { Int64($0) }
        guard let timeline = numbers.first, timeline > 0, fileName(timeline, version: numbers.dropFirst().first) == name else {
            return nil
        }
        return (timeline, numbers.dropFirst().first)
    }

    var json: JSON {
        let changes: [JSON.Field] = authChanges.isEmpty ? [] : [.init("auth_changes", .array(authChanges.map(\.json)))]
        return .object([.init("revision", .whole(revision)), .init("time", .whole(time))] + changes)
    }

    init?(_ json: JSON) {
        guard let revision = json["revision"]?.int64, let time = json["time"]?.int64, TimeText.range.contains(time) else {
            return nil
        }
        self.init(revision: revision, time: time, authChanges: (json["auth_changes"]?.array ?? []).compactMap { AuthChange($0) })
    }
}

/// Files of changes that follow each other without a gap.
struct BackupChain {
    private(set) var ranges: [ClosedRange<Int64>] = []
    /// The newest revision that can be reached.
    private(set) var last: Int64

    init(_ changes: [ClosedRange<Int64>], after revision: Int64) {
        last = revision
        for range in changes where range.upperBound > last {
            guard range.lowerBound <= last + 1 else { break }
            ranges.append(range)
            last = range.upperBound
        }
    }
}
