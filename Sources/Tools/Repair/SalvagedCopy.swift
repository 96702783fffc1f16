import LinuxHost
import MVCC
import Member
import PageStore

/// A key and a value that point into a read transaction, which must outlive them.
typealias BorrowedRow = (key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer)

/// Writes a new page file from the intact rows of a damaged one.
struct SalvagedCopy {
    private static let bytesInTransaction: Int = 16 << 20

    let pages: ReadTransaction

    /// Leaves out the damaged keys altogether, so that they do not return to earlier values. Fills the gaps from pages that are still there.
    func write(to path: String, without damage: PageDamage) throws {
        var found: [BorrowedRow] = []
        if !damage.gaps.isEmpty {
            pages.forEachLooseRow { key, value in
                guard let revision = Revision.decode(key)?.revision, (try? StoredKeyValue(value)) != nil else { return }
                if damage.gaps.contains(where: { $0.contains(revision) }) { found.append((key, value)) }
            }
        }
        found.sort { $0.key.lexicographicallyPrecedes($1.key) }
        try write(to: path) { name, put in
            func putUnlessDamaged(_ row: BorrowedRow) throws {
                if try name != .key || !damage.keys.contains(Array(StoredKeyValue(row.value).key)) { try put(row) }
            }
            try (try? pages.bucket(name.name))?.salvage { row in
                guard case .intact(let key, let value, _) = row, name != .key || !row.isUndecodable else { return }
                // The last compaction runs again, because rows that it had removed may be back.
                if name != .meta || !key.elementsEqual(MetaKey.finishedCompactRevision) { try putUnlessDamaged((key, value)) }
            }
            if name == .key { try found.forEach(putUnlessDamaged) }
        }
    }

    /// Throws unless `spare` has all that is damaged.
    func write(to path: String, completedBy spare: SpareRows) throws {
        try write(to: path) { name, put in
            var previous: [UInt8] = []
            try spare.bucket(name, of: pages)?.salvage { row in
                for found in try spare.rows(for: row, in: name, after: previous) {
                    try put(found)
                    previous = Array(found.key)
                }
            }
        }
    }

    /// - Parameter fill: puts the rows of a bucket.
    private func write(to path: String, _ fill: (BucketName, _ put: (BorrowedRow) throws -> Void) throws -> Void) throws {
        let file: PageFile = try PageFile.open(disk: LinuxDisk(), path: path)
        defer { withExtendedLifetime(pages, file.close) }
        var transaction: PageStore.WriteTransaction = try file.beginWrite()
        for name in BucketName.allCases {
            try fill(name) { row in
                try transaction.createBucketIfMissing(name.name).appendPut(row.key, row.value)
                guard transaction.pendingBytes >= Self.bytesInTransaction else { return }
                try transaction.commit()
                transaction = try file.beginWrite()
            }
        }
        try transaction.commit()
    }
}
