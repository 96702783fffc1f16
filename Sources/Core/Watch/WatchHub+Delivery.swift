import Budget
import Bytes
import MVCC

/// Serves slices of history to cohorts.
extension WatchHub {
    func deliverToSynced() throws(StoreError) {
        if !syncedSlice.isActive {
            promoteCaughtUp()
            guard synced.next <= newestRevision else { return }
            guard let view = viewOrRetained(from: synced.next) else { return abandonSynced() }
            syncedSlice.begin(synced, in: view, through: endOfSlice(for: synced, limit: view.currentRevision))
        }
        guard try continueSlice(syncedSlice) else { return }
        (watchersReached, watchersInSlice) = (watchersInSlice, 0)
        promoteCaughtUp()
    }

    /// No retained view has their next changes, as after a leader's snapshot: the synced watchers are like any that need compacted history.
    private func abandonSynced() {
        let behind = Cohort(next: synced.next)
        merge(synced, into: behind)
        place(behind)
        synced.next = newestRevision + 1
        promoteCaughtUp()
    }

    func deliverToBehind() throws(StoreError) {
        if !behindSlice.isActive {
            guard let cohort = nextCohortBehind() else { return }
            guard let view = viewOrRetained(from: cohort.next) else { return parkCompacted(cohort) }
            cohorts.remove(cohort)
            behindSlice.begin(
                cohort, in: view, through: endOfSlice(for: cohort, limit: min(synced.next - 1, view.currentRevision)),
                omittingPreviousThrough: revisionWithoutPrevious)
        }
        guard let cohort = behindSlice.cohort else { return }
        if isTenantSlice { tenantSliceTurns += 1 }
        let before: Int64 = cohort.next
        defer { catchUpDebt = max(0, catchUpDebt - (cohort.next - before)) }
        guard try continueSlice(behindSlice) else { return }
        place(cohort)
        promoteCaughtUp()
    }

    /// In turn: the oldest, which merges with all that it reaches and so keeps the total work linear in history; the newest,
    /// which is closest to being synced; and each of them in rotation, so that none starves. While several tenants are behind,
    /// they share every second slice.
    private func nextCohortBehind() -> Cohort? {
        guard let newest = cohorts.last(before: synced.next) else { return nil }
        if !exchange(&isTenantSlice, with: false), let cohort = lagging.next(before: synced.next, lastCost: tenantSliceTurns) {
            (isTenantSlice, tenantSliceTurns) = (true, 0)
            return cohort
        }
        behindTurns += 1
        switch behindTurns % 3 {
        case 0: return cohorts.first
        case 1: return newest
        default:
            let cohort = cohorts.last(before: min(rotation, synced.next)) ?? newest
            rotation = cohort.next
            return cohort
        }
    }

    /// A slice stops where the next cohort waits, so that they can merge.
    private func endOfSlice(for cohort: Cohort, limit: Int64) -> Int64 {
        min(limit, cohorts.first(after: cohort.next).map { $0.next - 1 } ?? limit)
    }

    /// Their cancellations are sent from their streams' queues, as flow control allows.
    private func parkCompacted(_ cohort: Cohort) {
        for _ in 0...settings.turnWork / Self.workPerWatcher {
            guard let watcher = cohort.index.first else { return }
            park(watcher, next: cohort.next)
        }
    }

    /// One turn of a slice; true when it is complete.
    private func continueSlice(_ slice: Slice) throws(StoreError) -> Bool {
        guard !slice.reader.isWaiting else { return false }
        var work = 0
        let isScanned: Bool = try slice.continueScan(work: &work, spanCount: &spanCount) { leaveBehind($0, next: $1) }
        guard isScanned else {
            if slice.reader.isWaiting { fetchQueue.add((slice.reader, nil), flow: nil, cost: 0) }
            slice.shedGroups { group, span in
                while let watcher = group.watchers.first { park(watcher, next: span.first.main, span: span) }
            }
            return false
        }
        work = 0
        while work < settings.turnWork {
            guard let (watcher, span) = slice.nextRecipient() else {
                slice.end()
                return true
            }
            work += Self.workPerWatcher
            if watcher.stream.isEnded { continue }
            if slice === syncedSlice { watchersInSlice += 1 }
            guard let places = span.buffered, !watcher.fragments || span.fragmentEnds.isEmpty, watcher.stream.isFree else {
                park(watcher, next: span.first.main, span: span)
                continue
            }
            beginResponse(id: watcher.id)
            slice.append(places, to: &response)
            response.withBytes { watcher.stream.output.send($0) }
            work += Self.work(ofBytes: span.length)
            eventsSent += span.count
            watcher.idleSinceTick = false
            // The next slice would follow at once, and be scanned in vain.
            if slice === behindSlice, !watcher.stream.output.isWritable, span.through + 1 < synced.next {
                park(watcher, next: span.through + 1)
            }
        }
        return false
    }
}
