import CommandLine
import MVCC
import Member
import PageStore

/// Finds the damaged rows of a page file in another one. It takes only those that the surviving checksums confirm, so the other file
/// may be of any age or history.
struct SpareRows {
    private let spare: ReadTransaction
    /// The damaged file's compact revision.
    private let compacted: Int64

    init(_ spare: ReadTransaction, compacted: Int64) {
        self.spare = spare
        self.compacted = compacted
    }

    /// The damaged file's own bucket, or its twin. A small bucket is a single row of the root bucket.
    func bucket(_ name: BucketName, of damaged: ReadTransaction) throws -> Bucket? {
        if let own = try? damaged.bucket(name.name) { return own }
        var twin: Cursor = spare.root.cursor()
        var isConfirmed: Bool = false
        if try twin.find(name.name) {
            damaged.root.salvage {
                if case .damaged(_, _, let checksum?) = $0, checksum.matches(key: twin.key, value: twin.value) {
                    isConfirmed = true
                }
            }
        }
        // Without damage nearby, the bucket does not exist.
        return try isConfirmed ? spare.bucket(name.name) : damaged.bucket(name.name)
    }

    /// An intact row stands for itself.
    /// - Parameter previous: the key before it.
    func rows(for row: SalvagedRow, in name: BucketName, after previous: [UInt8]) throws -> [BorrowedRow] {
        switch row {
        case .intact(let key, let value, _):
            if name != .key || !row.isUndecodable { return [(key, value)] }
        case .damaged(_, _, let checksum):
            var found: BorrowedRow?
            // A compaction may have removed any number of rows in between.
            try forEachRow(in: name, from: previous) { candidate in
                if checksum?.matches(key: candidate.key, value: candidate.value) == true { found = candidate }
                return found == nil && checksum != nil
            }
            if let found { return [found] }
        case .lost(let node):
            var all: [BorrowedRow] = []
            try forEachRow(in: name, from: node.from) { candidate in
                let isInside: Bool = node.before.map(candidate.key.lexicographicallyPrecedes) ?? true
                if isInside { all.append(candidate) }
                return isInside
            }
            if node.held(all) { return all }
            if name == .key, case let kept = try surviving(all), node.held(kept) { return kept }
        }
        throw CommandFailure("it does not have what the damaged rows held, or their checksums cannot confirm that")
    }

    /// Those that a compaction at the damaged file's compact revision keeps.
    private func surviving(_ rows: [BorrowedRow]) throws -> [BorrowedRow] {
        var newest: [[UInt8]: Revision] = [:]
        for row in rows { newest[Array(try StoredKeyValue(row.value).key)] = Revision(main: 0) }
        try forEachRow(in: .key, from: rows.first.map { Array($0.key) } ?? []) { row in
            guard let revision = Revision.decode(row.key)?.revision, revision.main <= compacted else { return false }
            let key: [UInt8] = Array(try StoredKeyValue(row.value).key)
            if newest[key] != nil { newest[key] = revision }
            return true
        }
        return try rows.filter { row in
            guard let (revision, isTombstone) = Revision.decode(row.key), revision.main <= compacted else { return true }
            return try newest[Array(StoredKeyValue(row.value).key)] == revision && (!isTombstone || revision.main == compacted)
        }
    }

    /// Until `body` returns false.
    private func forEachRow(in name: BucketName, from key: [UInt8], _ body: (BorrowedRow) throws -> Bool) throws {
        guard var cursor = try spare.bucket(name.name)?.cursor() else { return }
        _ = try key.isEmpty ? cursor.first() : key.withUnsafeBytes { try cursor.seek($0) }
        while cursor.isValid, try body((cursor.key, cursor.value)) { _ = try cursor.next() }
    }
}
