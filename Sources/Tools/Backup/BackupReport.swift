import Bytes
import CommandLine

extension BackupManifest {
    /// For `-w json`, which does not depend on the stored format.
    /// - Parameter timeline: adds how far the stored changes reach.
    func report(in timeline: BackupTimeline? = nil) -> JSON {
        let missing: ClosedRange<Int64>? = timeline?.missing(after: self)
        return .presentFields([
            "id": .string(id), "name": .string(name), "time": .string(TimeText.text(time)), "cluster_id": .string(cluster),
            "cluster_name": source.map { .string($0.name) }, "revision": .count(revision), "keys": keyCount.map(JSON.count),
            "stored_bytes": .count(storedBytes), "encrypted": .bool(isEncrypted), "verified": .bool(isVerified),
            "last_revision": timeline.map { .count($0.chain(after: self).last) },
            "missing_from": missing.map { .count($0.lowerBound) }, "missing_to": missing.map { .count($0.upperBound) },
        ])
    }
}

extension RestorationPoint {
    /// Adds the recovery point to the command's report.
    func report() throws(CommandFailure) {
        CommandReport.merge(
            .fields(["backup": full.report(), "revision": .count(revision), "time": .string(TimeText.text(try time()))]))
    }
}
