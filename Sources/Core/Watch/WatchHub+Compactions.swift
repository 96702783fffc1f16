import MVCC

/// Keeps compacted history for the watchers that are still reading it.
extension WatchHub {
    /// A view that has the changes from `next` on; nil if they are lost.
    func viewOrRetained(from next: Int64) -> ReadView? {
        guard next <= view.compactRevision else { return view }
        let older: ReadView? = retained.first { $0.compactRevision <= next && next <= $0.currentRevision }
        return older ?? (next == view.compactRevision ? view : nil)
    }

    /// Keeps those of the views from before the compactions to `compactRevision` that a watcher needs.
    func retain(_ views: [ReadView], compactRevision: Int64) {
        let needed: Int64 = releaseViews(compactRevision: compactRevision)
        let least: Int = hasWatchersLeftBehind ? RetainedViews.leastCountForColdReads : RetainedViews.leastCount
        let lingers: Bool = !streamsExpectingContinuations.isEmpty
        for view in views where lingers || view.currentRevision >= needed {
            retained.add(view, lingers: lingers, keepingAtLeast: least)
        }
    }

    /// Returns the oldest compacted revision that a watcher needs and can take, or the largest number if there is none.
    @discardableResult
    func releaseViews(compactRevision: Int64) -> Int64 {
        // An active slice may have moved its cohort on before all watchers have their spans.
        var oldest: Int64 = min(cohorts.first?.next ?? .max, syncedSlice.start ?? .max, behindSlice.start ?? .max)
        if synced.count > 0 { oldest = min(oldest, synced.next) }
        if parkedCount > 0 { oldest = min(oldest, oldestRevisionForParked()) }
        if oldest > compactRevision { oldest = .max }
        retained.remove(before: oldest)
        return oldest
    }

    private func oldestRevisionForParked() -> Int64 {
        var oldest: Int64 = .max
        for stream in streams.values where !stream.parked.isEmpty {
            let isReading: Bool = ticks - stream.activeAt <= RetainedViews.idleTicks
            guard isReading || stream.output.canReadAhead else { continue }
            stream.parked.forEach { watcher in
                // A paused watcher that has lost its history already would hold each later view in vain.
                guard watcher.next < oldest, isReading || viewOrRetained(from: watcher.next) != nil else { return }
                oldest = watcher.next
            }
        }
        return oldest
    }

    /// The stream has taken output, or has just been found full.
    public func noteActivity(of stream: WatchStream) { (stream.activeAt, lastActivity) = (ticks, ticks) }

    /// While this is false, so is ``mayLoseCompactedHistory(_:)`` for each stream.
    public var mayLoseCompactedHistory: Bool { !retained.isEmpty && parkedCount > 0 }

    /// Whether the retained views are likely to be released before the stream's client has read its part of them.
    public func mayLoseCompactedHistory(_ stream: WatchStream) -> Bool {
        !retained.isEmpty && !stream.parked.isEmpty
            && (ticks - stream.activeAt >= RetainedViews.stalledTicks || retained.isNearLimit)
    }

    /// Whether a watcher of the stream depends on a retained view.
    public func readsCompactedHistory(_ stream: WatchStream) -> Bool {
        !retained.isEmpty && stream.watchers.values.contains { $0.cohort?.next ?? $0.next <= view.compactRevision }
    }

    /// Writes need the pages that retained views hold. The watchers that depend on those are cancelled.
    public func releaseCompactedHistory() { retained.removeAll() }
}
