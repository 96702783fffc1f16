/// Moves watchers between cohorts and their streams' queues.
extension WatchHub {
    /// Puts a watcher that is nowhere into the cohort of its next revision.
    func join(_ watcher: Watcher) {
        if watcher.next == synced.next, !syncedSlice.isActive { return add(watcher, to: synced) }
        let existing = cohorts.find(watcher.next)
        let cohort = existing ?? Cohort(next: watcher.next)
        if existing == nil { cohorts.insert(cohort) }
        add(watcher, to: cohort)
    }

    /// Moves a watcher from its cohort to its stream's queue. `span`: the response that it is owed, if that has been measured.
    func park(_ watcher: Watcher, next: Int64, span: EventSpan? = nil) {
        detach(watcher)
        watcher.next = max(watcher.next, next)
        watcher.span = span
        if watcher.stream.parked.isEmpty { noteActivity(of: watcher.stream) }
        watcher.stream.parked.append(watcher)
        parkedCount += 1
        parkedRevisionSum &+= watcher.next
        resume(watcher.stream)
    }

    /// Takes a watcher out of its cohort, or out of its stream's queue.
    func detach(_ watcher: Watcher) {
        guard let cohort = watcher.cohort else {
            watcher.stream.parked.remove(watcher)
            watcher.span = nil
            parkedCount -= 1
            parkedRevisionSum &-= watcher.next
            return
        }
        cohort.index.remove(watcher)
        watcher.cohort = nil
        if cohort === synced {
            watcher.stream.syncedCount -= 1
        } else if cohort.count == 0, cohorts.find(cohort.next) === cohort {
            cohorts.remove(cohort)
        }
    }

    /// Puts a cohort back after a slice, merged with the one that it has reached.
    func place(_ cohort: Cohort) {
        guard cohort.count > 0 else { return }
        if let other = cohorts.find(cohort.next) {
            guard other.count < cohort.count else { return merge(cohort, into: other) }
            merge(other, into: cohort)
        }
        cohorts.insert(cohort)
    }

    /// The cohort that has met the synced one joins it.
    func promoteCaughtUp() {
        if !syncedSlice.isActive, let cohort = cohorts.find(synced.next) { merge(cohort, into: synced) }
    }

    func merge(_ source: Cohort, into target: Cohort) {
        while let watcher = source.index.first {
            detach(watcher)
            add(watcher, to: target)
        }
    }

    private func add(_ watcher: Watcher, to cohort: Cohort) {
        cohort.index.insert(watcher)
        watcher.cohort = cohort
        guard cohort === synced else { return lagging.add(watcher) }
        watcher.stream.syncedCount += 1
        if watcher.stream.progressRequested { resume(watcher.stream) }
    }

    // MARK: Ending

    /// Ends a watcher. A response in progress is completed first, since a gRPC message cannot be taken back.
    func forget(_ watcher: Watcher) {
        let stream = watcher.stream
        watcher.isEnded = true
        if stream.transfer?.watcher !== watcher { discard(watcher) }
        stream.watchers[watcher.id] = nil
        stream.watchers.shrinkIfSparse()
        stream.notifiedIDs.remove(watcher.id)
        stream.notifiedIDs.shrinkIfSparse()
        watcherCount -= 1
        stream.output.watchersEnded()
        if stream.progressRequested { resume(stream) }
    }

    func discard(_ watcher: Watcher) {
        detach(watcher)
        watcher.stream.releaseWatcherBytes(Watcher.cost(of: watcher.selection))
    }

    /// Ends every watcher of a stream that takes no more responses.
    func end(_ stream: WatchStream) {
        stream.isEnded = true
        stream.progressRequested = false
        if let watcher = stream.transfer?.watcher, watcher.isEnded { discard(watcher) }
        stream.transfer = nil
        stream.reader.request = nil
        _ = takeDeferred(of: stream)
        stream.notifiedIDs = []
        stream.dueNotifications = []
        stream.releaseWatcherBytes(stream.watcherBytes)
        let count: Int = stream.watchers.count
        ended.add(watchersOf: stream)
        // A connection may end thousands of streams at once.
        removeEnded(atMost: min(count, Self.fewWatchers))
        stream.output.watchersEnded()
    }

    func removeEnded(atMost count: Int) {
        for _ in 0..<count {
            guard let (watcher, stream) = ended.next() else { return }
            withExtendedLifetime(stream) { detach(watcher) }
            watcherCount -= 1
        }
    }

    func abort(_ stream: WatchStream, reason: String) {
        end(stream)
        stream.streamingOutput?.abort(reason: reason)
    }
}
