import DequeModule

/// The watchers of ended streams that are still in their cohorts or queues. Removing many at once would block the event loop.
struct EndedWatchers {
    private struct Batch {
        /// Its watchers do not keep it alive.
        let stream: WatchStream
        var watchers: [Int64: Watcher]
        /// In descending order. Watchers that were created together are usually close in the index and in memory.
        var ids: [Int64]
    }

    private var batches = Deque<Batch>()

    var isEmpty: Bool { batches.isEmpty }

    /// Takes all watchers from the stream.
    mutating func add(watchersOf stream: WatchStream) {
        let watchers: [Int64: Watcher] = exchange(&stream.watchers, with: [:])
        guard !watchers.isEmpty else { return }
        batches.prepend(Batch(stream: stream, watchers: watchers, ids: watchers.keys.sorted(by: >)))
    }

    /// From the stream that ended last. The caller must keep the stream alive while it uses the watcher.
    mutating func next() -> (watcher: Watcher, stream: WatchStream)? {
        guard !batches.isEmpty, let id = batches[0].ids.popLast(), let watcher = batches[0].watchers.removeValue(forKey: id)
        else {
            return nil
        }
        return (watcher, batches[0].ids.isEmpty ? batches.removeFirst().stream : batches[0].stream)
    }
}
