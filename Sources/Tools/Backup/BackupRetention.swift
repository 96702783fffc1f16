/// Which backups are kept: the newest one of each of so many hours, days and weeks that have any, and changes for a while.
struct BackupRetention: Equatable {
    var hourly = 24
    var daily = 7
    var weekly = 5
    /// Seconds for which any moment can be gone back to.
    var log: Int64 = 7 * 86_400
    /// Where nothing is ever verified, nothing would be removed otherwise.
    var countsUnverified = false

    /// For so long changes without a full backup may still be waiting for their first.
    private static let longestBackup: Int64 = 86_400
    /// Jobs in containers have a new host name for each backup.
    private static let mostHosts: Int = 8

    /// Those that are relied on, the newest first.
    /// - Parameter damaged: ids of backups that are no longer as they were written.
    func counted(_ timelines: [BackupTimeline], damaged: Set<String>) -> [BackupManifest] {
        timelines.flatMap(\.fulls).filter { ($0.isVerified || countsUnverified) && !damaged.contains($0.id) }.sorted {
            $1.isOlder(than: $0)
        }
    }

    /// What may go of each timeline. The newest backup that counts stays, with all that came after it.
    func expired(_ timelines: [BackupTimeline], damaged: Set<String> = [], unreadable: [UnreadableFile] = [], now: Int64)
        -> [BackupTimeline]
    {
        let counted = counted(timelines, damaged: damaged)
        guard let newest = counted.first else { return [] }
        // A name was given by somebody who wants it again.
        var kept = Set(timelines.flatMap(\.fulls).filter { !$0.name.isEmpty || !$0.isOlder(than: newest) }.map(\.id))
        for (count, seconds) in [(hourly, Int64(3_600)), (daily, 86_400), (weekly, 604_800)] {
            var spans: Set<Int64> = []
            for full in counted where spans.count < count && spans.insert(full.time / seconds).inserted { kept.insert(full.id) }
        }
        // A clone at the same addresses may differ in nothing else that the backups show.
        var hosts: Set<String?> = []
        for full in counted
        where full.time > now - log && hosts.count < Self.mostHosts && hosts.insert(full.source?.writer).inserted {
            kept.insert(full.id)
        }
        let reliable = Set(counted.map(\.id))
        let recorded = timelines.filter { $0.head != nil && !$0.fulls.isEmpty }.max { ($0.end, $0.id) < ($1.end, $1.id) }
        return timelines.compactMap { timeline in
            guard !unreadable.contains(where: { $0.mayBelong(to: timeline) && affects($0, timeline, reliable, now: now) }) else {
                return nil
            }
            // Without a head, changes may go on until the next backup.
            let end = timeline.head == nil ? counted.last { $0.time > timeline.end }?.time ?? now : timeline.end
            let isWanted = end > now - log || timeline.end >= newest.time || timeline.id == recorded?.id
            var gone = timeline
            if timeline.fulls.isEmpty {
                guard max(timeline.beginning, timeline.end) < min(newest.time, now - max(log, Self.longestBackup)) else {
                    return nil
                }
            } else if isWanted, timeline.head != nil || !timeline.changes.isEmpty {
                let needed = needed(of: timeline, reliable, now: now)
                kept.formUnion(needed.map(\.id))
                let oldest = needed.map(\.revision).min() ?? 0
                gone.changes.removeAll { $0.upperBound > oldest }
                gone.head = nil
                _ = gone.headVersions.popLast()
            }
            gone.fulls.removeAll { kept.contains($0.id) }
            return gone == BackupTimeline(id: timeline.id) ? nil : gone
        }
    }

    /// Whether more of the timeline might be kept if the file could be read. A manifest stops to matter once a later backup precedes
    /// the recovery window, so an archived one does not end retention for ever.
    private func affects(_ file: UnreadableFile, _ timeline: BackupTimeline, _ reliable: Set<String>, now: Int64) -> Bool {
        guard let time = file.backupTime else { return true }
        guard timeline.head != nil || !timeline.changes.isEmpty else { return false }
        return !timeline.fulls.contains { $0.time > time && $0.taken <= now - log && reliable.contains($0.id) }
    }

    /// To go back to a moment takes the full backup before it, and each later one that has what changes do not lead to.
    private func needed(of timeline: BackupTimeline, _ reliable: Set<String>, now: Int64) -> [BackupManifest] {
        let base = timeline.fulls.lastIndex { $0.taken <= now - log && reliable.contains($0.id) } ?? 0
        var needed: [BackupManifest] = []
        var reached: ClosedRange<Int64>?
        for full in timeline.fulls[base...] {
            if reached?.contains(full.revision) == true, let last = needed.last,
                (full.authRevision, full.authState, full.recipients) == (last.authRevision, last.authState, last.recipients)
            {
                continue
            }
            needed.append(full)
            reached = reliable.contains(full.id) ? full.revision...timeline.chain(after: full).last : nil
        }
        return needed
    }
}
