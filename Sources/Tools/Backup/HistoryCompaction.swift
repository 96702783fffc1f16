import Host
import MVCC
import PageStore

/// Keeps a store that is made of changes as small as the cluster's own was: it is compacted where the cluster was, and before the end whenever much
/// has been written. Otherwise a busy cluster, which writes its data anew many times between two full backups, comes back many times as large.
struct HistoryCompaction {
    private let file: PageFile
    private let disk: any Disk
    /// How far the file is compacted already.
    private var done: Int64
    /// How far the cluster was.
    private var wanted: Int64 = 0
    private var hasRemoved = false
    private var written = 0
    private let portion: Int
    private var nextSize: Int

    /// - Parameters:
    ///   - done: the file's own compact revision.
    ///   - portion: bytes of changes for which it is worth to read the whole store, at least.
    init(_ file: PageFile, on disk: any Disk, done: Int64, portion: Int) {
        self.file = file
        self.disk = disk
        self.done = done
        self.portion = portion
        nextSize = max(portion, file.space.inUse)
    }

    /// - Parameters:
    ///   - newest: the last revision that the file holds.
    ///   - compactRevision: the cluster's at that time, or 0.
    mutating func wrote(_ bytes: Int, upTo newest: Int64, compactRevision: Int64) throws {
        wanted = max(wanted, compactRevision)
        written += bytes
        guard written >= nextSize else { return }
        // What a compaction removes, a later one would have removed too.
        try compact(at: min(wanted, newest))
        written = 0
        nextSize = max(portion, file.space.inUse)
    }

    /// All changes are there. Another file may have taken the place of the one that is open.
    mutating func finish() throws {
        try compact(at: wanted)
        if hasRemoved { try shrink() }
    }

    private mutating func compact(at revision: Int64) throws {
        guard revision > done else { return }
        let store = try Store.restore(from: file.beginRead()) { _ in }.store
        let committer = PageCommitter(file)
        try store.compact(at: revision)
        while store.isCompacting {
            try store.compactionStep(limit: .max)
            guard let group = store.sealGroup() else { continue }
            store.committed(try committer.commit(group))
            store.reclaim()
        }
        done = revision
        hasRemoved = true
    }

    /// Members count free pages too when they compare their size with the quota.
    private func shrink() throws {
        let fresh = file.path + ".small"
        // What a killed restoration has left.
        if try disk.exists(fresh) { try disk.remove(fresh) }
        _ = try file.beginRead().defragment(into: fresh, disk: disk)
        try disk.rename(fresh, to: file.path)
    }
}
