import MVCC

/// Reads the events of one slice or stream without waiting for the disk. At a page that is not cached it stops, and asks for a fetch.
final class EventReader {
    /// Gets a reader for previous values. If that throws `notCached`, the event is visited again after the fetch.
    typealias Visitor = (StoredEvent, inout Reader) throws(StoreError) -> Bool

    /// Changes that are searched for further previous values to fetch.
    private static let lookAhead: Int = 4096

    private let mayPause: Bool
    /// From a cache miss until its fetch has ended.
    var isWaiting: Bool = false
    /// Until the hub takes it.
    var request: PageFetch?
    private var lastMiss: Revision?

    init(mayPause: Bool = true) { self.mayPause = mayPause }

    /// Visits the changes from `start` through the main revision `through`, until `body` returns false.
    ///
    /// - Returns: where to continue after the fetch; nil if none is needed.
    func forEach(
        in view: ReadView, from start: Revision, through: Int64, needsPrevious: (StoredEvent) -> Bool, _ body: Visitor
    ) throws(StoreError) -> Revision? {
        let earlierMiss: Revision? = lastMiss.take()
        guard let miss = try view.forEachEvent(from: start, through: through, waits: !mayPause, body) else { return nil }
        if let earlierMiss, miss <= earlierMiss {
            // The fetched pages have been evicted already, so another fetch might not get any further.
            return try view.forEachEvent(from: miss, through: through, waits: true, body)
        }
        var (previous, seen): ([Revision], Int) = ([], 0)
        _ = try view.forEachEvent(from: miss, through: through, waits: false) { event, reader in
            if needsPrevious(event), let revision = event.previousRevision(reader) { previous.append(revision) }
            seen += 1
            return previous.count < PageFetch.valueLimit && seen < Self.lookAhead
        }
        request = PageFetch(previous.isEmpty ? .history(from: miss) : .values(previous), in: view)
        (lastMiss, isWaiting) = (miss, true)
        return miss
    }
}

extension ReadView {
    /// Returns the position of the first cache miss, unless it `waits` for the disk.
    fileprivate func forEachEvent(from start: Revision, through: Int64, waits: Bool, _ body: EventReader.Visitor)
        throws(StoreError) -> Revision?
    {
        var changes: Reader = try reader()
        changes.waitsForDisk = waits
        var values: Reader = changes
        var next: Revision = start
        var failure: StoreError?
        do throws(StoreError) {
            try changes.forEachChange(from: start, through: through) { revision, tombstone, stored in
                do throws(StoreError) {
                    next = Revision(main: revision.main, sub: revision.sub &+ 1)
                    return try body(try StoredEvent(revision, isDeletion: tombstone, stored), &values)
                } catch {
                    (next, failure) = (revision, error)
                    return false
                }
            }
        } catch { failure = error }
        guard let failure else { return nil }
        guard failure == .notCached else { throw failure }
        return next
    }
}
