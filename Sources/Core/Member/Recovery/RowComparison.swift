import MVCC
import PageStore
import StoredCluster

/// Checks a rebuilt state against all that is intact in a damaged one, at the same entry of the log.
/// The rebuilt one has not carried out the compactions since its base.
struct RowComparison {
    let damaged: ReadTransaction
    let rebuilt: ReadTransaction

    func requireSameState() throws {
        defer { withExtendedLifetime((damaged, rebuilt)) {} }
        let compacted: Int64 = try SmallBuckets.compactRevision(rebuilt)
        guard (try? SmallBuckets.compactRevision(damaged)) ?? compacted == compacted else {
            throw RepairProblem(reason: "the page file has a compaction or a raised revision that is not in the WAL")
        }
        for name in [BucketName.key, .auth, .authUsers, .authRoles] { try requireSameRows(in: name, compacted: compacted) }
    }

    private func requireSameRows(in name: BucketName, compacted: Int64) throws {
        guard let bucket = try? damaged.bucket(name.name), var cursor = try rebuilt.bucket(name.name)?.cursor() else { return }
        _ = try cursor.first()
        var followsDamage: Bool = false
        /// Of the damaged rows since the last intact one.
        var checksums: [RowChecksum] = []
        // The keys and values point into the two transactions.
        func skipRows(before key: UnsafeRawBufferPointer?) throws {
            while cursor.isValid, key.map(cursor.key.lexicographicallyPrecedes) ?? true {
                let isCompacted: Bool = name == .key && Revision.decode(cursor.key)?.revision.main ?? .max <= compacted
                guard followsDamage || isCompacted else { throw Self.difference(at: cursor.key, in: name) }
                checksums.removeAll { $0.matches(key: cursor.key, value: cursor.value) }
                _ = try cursor.next()
            }
            guard checksums.isEmpty else { throw RepairProblem(reason: "it does not have what the damaged row held") }
            followsDamage = false
        }
        try bucket.salvage { row in
            if case .damaged(_, _, let checksum?) = row { checksums.append(checksum) }
            guard case .intact(let key, let value, _) = row, name != .key || !row.isUndecodable else {
                return followsDamage = true
            }
            try skipRows(before: key)
            guard cursor.isValid, cursor.key.elementsEqual(key), cursor.value.elementsEqual(value) else {
                throw Self.difference(at: key, in: name)
            }
            _ = try cursor.next()
        }
        try skipRows(before: nil)
    }

    private static func difference(at key: UnsafeRawBufferPointer, in name: BucketName) -> RepairProblem {
        let place: String = name == .key ? "at revision \(Revision.decode(key)?.revision.main ?? 0)" : "in the users and roles"
        return RepairProblem(reason: "it differs from the intact part of the page file \(place)")
    }
}

extension SalvagedRow {
    /// For a row of the `key` bucket. Only this shows damage to one without a checksum.
    public var isUndecodable: Bool {
        guard case .intact(let key, let value, isVerified: false) = self else { return false }
        return Revision.decode(key) == nil || (try? StoredKeyValue(value)) == nil
    }
}
