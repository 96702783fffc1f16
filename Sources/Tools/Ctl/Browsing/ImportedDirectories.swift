import ClusterAccess
import CommandLine
import EtcdAPI
import V2API

/// Keeps `ctl import` from writing keys into a v2 directory that counts as expired, which proxies would delete.
struct ImportedDirectories {
    /// The directories of the previous batch. Most are those of the next one too, because an export is sorted.
    private var checked: Set<[UInt8]> = []
    /// Those that had a TTL, which an export does not keep.
    private var permanent: KeySample = KeySample()
    /// Names of both a file and a directory. They are not refused, because v3 clients may store such keys too.
    private var hidden: KeySample = KeySample()

    /// Returns the batch with the attributes of each directory before its mark, so that the mark is never stored alone.
    mutating func prepare(_ batch: [KeyLine], _ run: Invocation) throws(CommandFailure) -> [KeyLine] {
        let (keys, above): ([[UInt8]], Set<[UInt8]>) = (batch.map(\.key), Set(batch.flatMap { V2Records.marks(above: $0.key) }))
        try run.refuseExpiredDirectories(
            among: above.subtracting(checked).subtracting(keys).sorted { $0.lexicographicallyPrecedes($1) })
        let twins: [[UInt8]] = batch.compactMap { V2Records.twin(of: $0.key, $0.value) }
            .filter { !$0.isEmpty && !checked.contains($0) && !keys.contains($0) }
        for twin in try run.readable(twins[...], at: 0) {
            // The shorter key is the file.
            if let key = V2Records.twin(of: twin.key, twin.value) { hidden.add(key.count < twin.key.count ? key : twin.key) }
        }
        checked = above.union(keys)
        var first: [KeyLine] = []
        for mark in batch where V2Records.isExpiringMark(mark.key, mark.value) {
            let key: [UInt8] = V2Records.attributes(ofMark: mark.key)
            guard try run.storedValue(of: key) == nil else { continue }
            first.append(batch.first { $0.key == key } ?? KeyLine(key: key, value: V2Records.emptyAttributes))
            permanent.add(mark.key)
        }
        return first + batch.filter { !first.contains($0) }
    }

    func warn(_ run: Invocation) {
        if let names = permanent.text { run.warn("v2 directories are imported without their TTL: \(names)") }
        if let names = hidden.text { run.warn("for v2 clients, these files hide the directories of the same name: \(names)") }
    }
}
