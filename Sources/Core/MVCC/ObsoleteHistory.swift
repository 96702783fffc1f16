/// How many bytes a compaction would free, for the revisions from the last compaction up to ``revision``.
public struct ObsoleteHistory: Sendable {
    private struct Mark {
        let revision: Int64
        let bytes: Int
    }

    /// What a row takes besides its key and value: its revision, its other fields and its slot in the page.
    private static let rowOverhead: Int = 48

    /// The last revision that has been measured.
    public private(set) var revision: Int64 = 0
    /// What a compaction at ``revision`` would free.
    public private(set) var bytes: Int = 0
    /// The last scan did not reach the newest revision, or there has been none.
    public private(set) var isBehind: Bool = true
    private var start: Int64 = 0
    private var generation: UInt64?
    /// Ascending, and at least `precision` bytes apart.
    private var marks: [Mark] = []
    private let precision: Int

    public init(precision: Int) { self.precision = max(1, precision) }

    /// The oldest measured revision at which a compaction frees `wanted` bytes. If that frees more than `most`, an older one, or nil.
    public func revision(freeing wanted: Int, atMost most: Int) -> Int64? {
        let first: Mark = marks.first { $0.bytes >= wanted } ?? Mark(revision: revision, bytes: bytes)
        return first.bytes <= most ? first.revision : marks.last { $0.bytes < wanted && $0.bytes >= precision }?.revision
    }

    /// Forgets what the store has compacted, and everything if the store was replaced.
    public mutating func follow(_ store: Store) {
        let compacted: Int64 = max(0, store.compactRevision)
        guard generation != store.generation || compacted != start else { return }
        if generation != store.generation || compacted >= revision {
            self = ObsoleteHistory(precision: precision)
            (generation, revision) = (store.generation, compacted)
        } else {
            let freed: Int = marks.first { $0.revision >= compacted }?.bytes ?? bytes
            marks = marks.filter { $0.revision > compacted }.map { Mark(revision: $0.revision, bytes: $0.bytes - freed) }
            bytes -= freed
        }
        start = compacted
    }

    /// One step of the measurement, which the page file's thread runs with a commit.
    public struct Scan: Sendable {
        private static let mostChanges: Int = 50_000
        /// The history is read in order, so one disk operation brings at least this much.
        private static let bytesPerOperation: Int = 32 << 10

        private let history: ObsoleteHistory
        private let view: ReadView
        private let enough: Int
        private let diskOperations: Int

        /// The scan ends once a compaction would free `enough` bytes.
        public init(_ history: ObsoleteHistory, _ store: Store, enough: Int, diskOperations: Int) {
            (self.history, view, self.enough, self.diskOperations) = (history, store.publish(), enough, diskOperations)
        }

        func run() throws(StoreError) -> (history: ObsoleteHistory, diskOperations: Int) {
            var reader: Reader = try view.reader()
            var next: ObsoleteHistory = history
            var (changes, read): (Int, Int) = (0, 0)
            let end: (revision: Int64, diskOperations: Int) = try reader.forEachSizeChange(
                after: history.revision, of: { _ in true },
                while: { completed, operations in
                    if next.bytes - (next.marks.last?.bytes ?? 0) >= next.precision {
                        next.marks.append(Mark(revision: completed, bytes: next.bytes))
                    }
                    return next.bytes < enough && changes < Self.mostChanges
                        && operations + read / Self.bytesPerOperation < diskOperations
                },
                { key, old, new in
                    (changes, read) = (changes + 1, read + key.count + (new ?? 0))
                    if let old { next.bytes += key.count + old + ObsoleteHistory.rowOverhead }
                    if new == nil { next.bytes += key.count + ObsoleteHistory.rowOverhead }
                })
            (next.revision, next.isBehind) = (end.revision, end.revision < view.currentRevision)
            return (next, end.diskOperations)
        }
    }
}
