import MVCC

/// Pages that watchers are waiting for. Each slice and each stream has at most one fetch at a time.
public struct WatchFetch {
    public let pages: PageFetch
    fileprivate let reader: EventReader
    fileprivate weak var stream: WatchStream?
}

/// The hub's owner reads from the disk for it, on another thread.
extension WatchHub {
    /// To be called after steps. Run the fetch, and pass it to ``finish(_:)``.
    public func takeFetch() -> WatchFetch? {
        while let (reader, stream) = fetchQueue.popFirst() {
            if let pages = reader.request.take() { return WatchFetch(pages: pages, reader: reader, stream: stream) }
        }
        return nil
    }

    /// Follow with a step.
    public func finish(_ fetch: WatchFetch) {
        fetch.reader.isWaiting = false
        if let stream = fetch.stream { resume(stream) }
    }

    /// The synced cohort does not wait for the previous values of a few watchers. They fall behind, and wait there.
    func leaveBehind(_ group: WatcherGroup, next: Int64) {
        hasWatchersLeftBehind = true
        while let watcher = group.watchers.first {
            detach(watcher)
            watcher.next = next
            join(watcher)
        }
    }

    /// Watchers that a second compaction has overtaken would run out of views if they kept waiting for the disk. As in etcd, they then get
    /// no previous values that have been compacted.
    var revisionWithoutPrevious: Int64 { hasWatchersLeftBehind && retained.count > 1 ? view.compactRevision : 0 }
}
