import ClusterAccess
import CommandLine
import V2API

/// Keeps `ctl import` from writing keys into a v2 directory that counts as expired, which proxies would delete.
struct ImportedDirectories {
    /// The directories of the previous batch. Most are those of the next one too, because an export is sorted.
    private var checked: Set<[UInt8]> = []
    /// Those that had a TTL, which an export does not keep.
    private(set) var permanent: KeySample = KeySample()

    /// Returns the batch with the attributes of each directory before its mark, so that the mark is never stored alone.
    mutating func prepare(_ batch: [KeyLine], _ run: Invocation) throws(CommandFailure) -> [KeyLine] {
        let (keys, above): ([[UInt8]], Set<[UInt8]>) = (batch.map(\.key), Set(batch.flatMap { V2Records.marks(above: $0.key) }))
        try run.refuseExpiredDirectories(
            among: above.subtracting(checked).subtracting(keys).sorted { $0.lexicographicallyPrecedes($1) })
        checked = above.union(keys)
        var first: [KeyLine] = []
        for mark in batch where V2Records.isExpiringMark(mark.key, mark.value) {
            let key: [UInt8] = V2Records.attributes(ofMark: mark.key)
            guard try !run.hasKey(key) else { continue }
            first.append(batch.first { $0.key == key } ?? KeyLine(key: key, value: V2Records.emptyAttributes))
            permanent.add(mark.key)
        }
        return first + batch.filter { !first.contains($0) }
    }
}
