import Bytes
import MVCC
import PageStore

/// What is damaged in one state of a page file.
struct PageDamage {
    /// Rows of the `key` bucket that cannot be identified. They lay after the row `after` and before the row `before`.
    struct Gap {
        let after: Revision
        var before: Revision?

        func contains(_ revision: Revision) -> Bool { after < revision && before.map { revision < $0 } ?? true }
    }

    /// Those other than `key`.
    private(set) var buckets: [BucketName] = []
    /// The keys whose newest row is damaged.
    private(set) var keys: Set<[UInt8]> = []
    private(set) var gaps: [Gap] = []
    /// Of the last intact row.
    private var newest = Revision(main: 0)

    init(_ pages: ReadTransaction) {
        defer { withExtendedLifetime(pages) {} }
        for name in BucketName.allCases {
            do {
                try pages.bucket(name.name)?.salvage { row in
                    if name == .key { return take(row) }
                    if case .intact = row { return }
                    if buckets.last != name { buckets.append(name) }
                }
            } catch {
                if name == .key { gaps.append(Gap(after: newest)) } else { buckets.append(name) }
            }
        }
    }

    private mutating func take(_ row: SalvagedRow) {
        if case .intact(let key, let value, _) = row, !row.isUndecodable, let revision = Revision.decode(key)?.revision {
            if gaps.last?.after == newest { gaps[gaps.count - 1].before = revision }
            newest = revision
            if !keys.isEmpty, let stored = try? StoredKeyValue(value) { keys.remove(Array(stored.key)) }
            return
        }
        if case .damaged(let key, let value, let checksum) = row, let stored = try? StoredKeyValue(value), !stored.key.isEmpty {
            keys.insert(checksum.flatMap { Self.correctedName(stored.key, key, value, $0) } ?? Array(stored.key))
        } else if gaps.last?.after != newest {
            gaps.append(Gap(after: newest))
        }
    }

    /// nil unless the damage is one flipped bit in the name, which points into `value`.
    private static func correctedName(
        _ name: UnsafeRawBufferPointer, _ key: UnsafeRawBufferPointer, _ value: UnsafeRawBufferPointer, _ checksum: RowChecksum
    ) -> [UInt8]? {
        guard let start = name.baseAddress, let base = value.baseAddress, name.count * value.count < 1 << 30 else { return nil }
        let place: Range<Int> = start - base..<start - base + name.count
        var bytes: [UInt8] = Array(value)
        for offset in place {
            for bit in 0..<8 {
                bytes[offset] ^= 1 << bit
                if bytes.withUnsafeBytes({ checksum.matches(key: key, value: $0) }) { return Array(bytes[place]) }
                bytes[offset] ^= 1 << bit
            }
        }
        return nil
    }

    /// One for each damaged item.
    var lines: [String] {
        let names: [String] = keys.sorted { $0.lexicographicallyPrecedes($1) }.map { "the key \(GoText.quoted($0))" }
        let ranges: [String] = gaps.map { gap in
            let range: String =
                gap.before.map { "between revisions \(gap.after.main) and \($0.main)" } ?? "after revision \(gap.after.main)"
            return "the writes \(range), whose keys are unknown"
        }
        let all: [String] = buckets.map { "the bucket \(String(decoding: $0.name, as: UTF8.self))" } + names + ranges
        return all.isEmpty ? ["earlier values of keys, but no current one"] : all
    }
}
