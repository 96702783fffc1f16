import Bytes
import MVCC

/// A stretch of whole revisions on its way to one cohort: first scanned, then handed to the watchers. Both may take many turns.
///
/// The scan measures a span for each group, and encodes events into a shared buffer while they fit. An object serves one
/// slice after the other, to reuse its memory.
final class Slice {
    private struct Scan {
        let view: ReadView
        let through: Int64
        var cursor: Revision
        var changes = 0
        var bytes = 0
        var matchCount = 0
        /// Only the first turn buffers events, which bounds the places that spans record.
        var isFirstTurn = true
    }

    /// A group with no more events than this stays in the scan: it costs little there, and would cost a scan of its own.
    private static let fewEvents = 16

    private let settings: WatchHub.Settings
    /// nil while idle. No watcher joins the cohort meanwhile.
    private(set) var cohort: Cohort?
    private(set) var start: Int64?
    private var omitsPreviousThrough: Int64 = 0
    private var scan: Scan?
    private var buffer = ByteWriter(capacity: 4096)
    /// The groups that watch the key of the last change.
    private var matches: [WatcherGroup] = []
    /// Groups with events; in reverse once the scan is over.
    private var touched: [WatcherGroup] = []
    /// The group that is being served, and its remaining watchers in reverse.
    private var current: (group: WatcherGroup, span: EventSpan)?
    private var recipients: [Watcher] = []

    let reader: EventReader = EventReader()
    private let waitsForPrevious: Bool

    init(_ settings: WatchHub.Settings, waitsForPrevious: Bool) {
        self.settings = settings
        self.waitsForPrevious = waitsForPrevious
    }

    var isActive: Bool { cohort != nil }

    func begin(_ cohort: Cohort, in view: ReadView, through: Int64, omittingPreviousThrough omitted: Int64 = 0) {
        (self.cohort, start, omitsPreviousThrough) = (cohort, cohort.next, omitted)
        scan = Scan(view: view, through: through, cursor: Revision(main: cohort.next))
    }

    func end() {
        for group in touched { group.span = nil }
        (cohort, start, scan, current) = (nil, nil, nil, nil)
        touched.reset()
        matches.reset()
        recipients.reset()
        buffer.removeAll(keepingAtMost: 2 * settings.shortBytes)
    }

    // MARK: Scanning

    /// Scans for one turn. Returns true once the scan is over; the cohort's position is then past the slice.
    ///
    /// - Parameter leaveBehind: removes a group from the cohort, given the revision that it needs next, if the slice does not wait for a
    ///   previous value.
    func continueScan(work: inout Int, spanCount: inout Int, leaveBehind: (WatcherGroup, Int64) -> Void) throws(StoreError)
        -> Bool
    {
        guard var state = scan, let cohort else { return true }
        var reached: Int64? = state.through
        let view = state.view
        // A local variable needs no exclusivity check for each event.
        var matches: [WatcherGroup] = exchange(&self.matches, with: [])
        defer { self.matches = matches }
        let miss: Revision? = try reader.forEach(
            in: view, from: state.cursor, through: state.through, needsPrevious: needsPrevious
        ) { (event, reader) throws(StoreError) in
            let isTurnOver = work >= settings.turnWork
            // A slice ends between transactions only: all events of a revision belong in one response.
            if event.revision.main != state.cursor.main, state.changes > 0,
                isTurnOver || !state.isFirstTurn || state.changes >= settings.sliceChanges || state.bytes >= settings.sliceBytes
            {
                reached = state.cursor.main
                return false
            }
            state.cursor = event.revision
            if isTurnOver {
                reached = nil
                return false
            }
            matches.removeAll(keepingCapacity: true)
            cohort.index.collect(watching: event.key, into: &matches)
            // Before the work is counted, or every attempt at this event might use up the turn.
            let previous: UnsafeRawBufferPointer? = try previous(of: event, for: &matches, &reader, leaveBehind)
            state.changes += 1
            state.matchCount += matches.count
            work += 1 + matches.count
            state.bytes += record(event, previous, for: matches, view, mayBuffer: state.isFirstTurn, &spanCount)
            return true
        }
        guard let reached, miss == nil else {
            state.cursor = miss ?? state.cursor
            // A wait for the disk alone is no reason to stop buffering.
            if miss == nil || state.changes + state.matchCount >= settings.turnWork { state.isFirstTurn = false }
            scan = state
            return false
        }
        scan = nil
        cohort.next = reached + 1
        touched.reverse()
        return true
    }

    private func needsPrevious(_ event: StoredEvent) -> Bool {
        guard event.revision.main > omitsPreviousThrough else { return false }
        var groups: [WatcherGroup] = []
        cohort?.index.collect(watching: event.key, into: &groups)
        return groups.contains { $0.key.wantsPrevious(ofDeletion: event.isDeletion) }
    }

    /// nil also if none of the matching groups wants it. The pointer borrows from the reader's view.
    private func previous(
        of event: StoredEvent, for matches: inout [WatcherGroup], _ reader: inout Reader,
        _ leaveBehind: (WatcherGroup, Int64) -> Void
    )
        throws(StoreError) -> UnsafeRawBufferPointer?
    {
        func wantsIt(_ group: WatcherGroup) -> Bool { group.key.wantsPrevious(ofDeletion: event.isDeletion) }
        guard matches.contains(where: wantsIt), event.revision.main > omitsPreviousThrough else { return nil }
        do { return try event.previous(&reader) } catch {
            guard error == .notCached, !waitsForPrevious else { throw error }
            for group in matches where wantsIt(group) { leaveBehind(group, (group.span.take()?.first ?? event.revision).main) }
            matches.removeAll(where: wantsIt)
            return nil
        }
    }

    /// Many overlapping ranges times a large revision would hold up the whole cohort. Past a limit, this gives up on groups with
    /// many events, between two turns of the scan. Their spans are measured alone, when their watchers' streams take output.
    func shedGroups(_ body: (WatcherGroup, EventSpan) -> Void) {
        guard let scan, scan.matchCount > settings.sliceMatches else { return }
        for group in matches.prefix(settings.turnWork) {
            guard let span = group.span, span.count > Self.fewEvents else { continue }
            group.span = nil
            span.interrupt(at: scan.cursor)
            body(group, span)
        }
    }

    /// Adds the event to the spans of the matching groups, encoding it at most once with and once without its previous value.
    /// Returns the length of those encodings.
    private func record(
        _ event: StoredEvent, _ previous: UnsafeRawBufferPointer?, for matches: [WatcherGroup], _ view: ReadView, mayBuffer: Bool,
        _ spanCount: inout Int
    ) -> Int {
        var plain: Encoding?
        var withPrevious: Encoding?
        for group in matches where group.key.wants(deletion: event.isDeletion) {
            let encoding: Encoding
            if group.key.wantsPrevious {
                encoding = withPrevious ?? encode(event, previous: previous, mayBuffer)
                withPrevious = encoding
            } else {
                encoding = plain ?? encode(event, previous: nil, mayBuffer)
                plain = encoding
            }
            if group.span == nil {
                spanCount += 1
                group.span = EventSpan(
                    number: spanCount, selection: group.key, first: event.revision, compactRevision: view.compactRevision,
                    omitsPreviousThrough: omitsPreviousThrough)
                touched.append(group)
            }
            group.span?.add(event.revision, length: encoding.length, place: encoding.place, fragmentBytes: settings.fragmentBytes)
        }
        return (plain?.length ?? 0) + (withPrevious?.length ?? 0)
    }

    private typealias Encoding = (length: Int, place: Range<Int>?)

    private func encode(_ event: StoredEvent, previous: UnsafeRawBufferPointer?, _ mayBuffer: Bool) -> Encoding {
        let (start, length) = (buffer.count, event.length(previous: previous))
        guard mayBuffer, start + length <= settings.shortBytes else { return (length, nil) }
        event.encode(previous: previous, into: &buffer)
        return (length, start..<start + length)
    }

    // MARK: Handing out

    /// The next watcher with events in the slice, once the scan is over; nil when there is none left.
    func nextRecipient() -> (watcher: Watcher, span: EventSpan)? {
        while let cohort {
            while let watcher = recipients.popLast(), let current {
                // It may have been cancelled since an earlier turn.
                if watcher.group === current.group { return (watcher, current.span) }
            }
            current?.span.buffered = nil
            guard let group = touched.popLast() else { break }
            guard let span = group.span else { continue }
            group.span = nil
            span.through = cohort.next - 1
            current = (group, span)
            group.watchers.forEach { recipients.append($0) }
            recipients.reverse()
        }
        return nil
    }

    func append(_ places: [Range<Int>], to response: inout ByteWriter) {
        buffer.withBytes { bytes in
            for place in places { response.append(UnsafeRawBufferPointer(rebasing: bytes[place])) }
        }
    }
}
