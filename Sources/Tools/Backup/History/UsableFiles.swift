/// A timeline, and those of its files that turned out to be unreadable.
struct UsableFiles {
    let timeline: BackupTimeline
    var damagedChanges: Set<ClosedRange<Int64>> = []
    var damagedBackups: Set<String> = []

    /// The newest state up to that revision that a restore can reach, and the newest backup that leads to it.
    func recoveryPoint(upTo revision: Int64) -> (backup: String, revision: Int64)? {
        let fulls: [BackupManifest] = timeline.fulls.filter { $0.revision <= revision && !damagedBackups.contains($0.id) }
        return fulls.reversed().map { (full: BackupManifest) -> (backup: String, revision: Int64) in
            let last: Int64? = timeline.chain(after: full).ranges.prefix { !damagedChanges.contains($0) }.last?.upperBound
            return (full.id, min(revision, last ?? full.revision))
        }.max { $0.revision < $1.revision }
    }
}
