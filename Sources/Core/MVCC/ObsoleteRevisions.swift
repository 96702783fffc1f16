/// A change that no reader can reach any more.
struct ObsoleteRevision: Sendable {
    private let main: Int64
    /// The key index holds no larger ones.
    private let sub: UInt32
    let isTombstone: Bool

    init(_ revision: Revision, isTombstone: Bool) {
        main = revision.main
        sub = UInt32(truncatingIfNeeded: revision.sub)
        self.isTombstone = isTombstone
    }

    var revision: Revision { Revision(main: main, sub: Int64(sub)) }
}

/// The revisions that a compaction has yet to delete. Each takes 16 bytes, which is half of what trimming it from the index has freed.
///
/// They are deleted in ascending order: if a tombstone went before the put that it hides, a crash would bring the key back.
/// Sorting them all at once would hold up a commit, so sorted runs are merged in batches.
struct ObsoleteRevisions: Sendable {
    private var runs: [ArraySlice<ObsoleteRevision>] = []

    var isEmpty: Bool { runs.isEmpty }

    mutating func add(_ revisions: [ObsoleteRevision]) {
        if !revisions.isEmpty { runs.append(revisions.sorted { $0.revision < $1.revision }[...]) }
    }

    /// The lowest ones in ascending order: `count` or somewhat more, if there are so many.
    func lowest(_ count: Int) -> [ObsoleteRevision] {
        var rest: ObsoleteRevisions = self
        var found: [ObsoleteRevision] = []
        // Each round takes at most 128 of any run.
        while found.count < count, let last = rest.runs.compactMap({ $0.prefix(128).last?.revision }).min() {
            found += rest.runs.flatMap { $0.prefix { $0.revision <= last } }.sorted { $0.revision < $1.revision }
            rest.remove(through: last)
        }
        return found
    }

    mutating func remove(through last: Revision) {
        runs = runs.map { $0.drop { $0.revision <= last } }.filter { !$0.isEmpty }
    }
}
