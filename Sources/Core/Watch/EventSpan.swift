import Bytes
import MVCC

/// The events of one response, as a position in history and a length: enough to begin the gRPC message, and to encode the
/// events later, a chunk at a time. The watchers of a group share it.
final class EventSpan {
    /// The most that a response has before its events: header, watch id and fragment flag.
    private static let headBytes = 64

    /// Identifies the span in the ``ChunkCache``.
    let number: Int
    let selection: Selection
    /// Of the view that it was measured in; it decides which previous values there are.
    private let compactRevision: Int64
    private let omitsPreviousThrough: Int64
    let first: Revision
    private(set) var last: Revision
    /// The span holds every selected event up to this main revision.
    var through: Int64
    private(set) var count = 0
    private(set) var length = 0
    /// Offsets at which a fragment ends, without the last.
    private(set) var fragmentEnds: [Int] = []
    /// Where the events are in the buffer of the slice that is being delivered; nil if they are not all there.
    var buffered: [Range<Int>]? = []
    /// Where the measurement has to continue, if the slice left it unfinished.
    private var unmeasured: Revision?

    init(number: Int, selection: Selection, first: Revision, compactRevision: Int64, omitsPreviousThrough: Int64) {
        self.omitsPreviousThrough = omitsPreviousThrough
        self.number = number
        self.selection = selection
        self.compactRevision = compactRevision
        self.first = first
        last = first
        through = first.main
    }

    func add(_ revision: Revision, length eventLength: Int, place: Range<Int>?, fragmentBytes: Int) {
        if count > 0, Self.headBytes + length - (fragmentEnds.last ?? 0) + eventLength >= fragmentBytes {
            fragmentEnds.append(length)
        }
        last = revision
        count += 1
        length += eventLength
        guard let place else { return buffered = nil }
        if let previous = buffered?.last, previous.upperBound == place.lowerBound {
            buffered?.removeLast()
            buffered?.append(previous.lowerBound..<place.upperBound)
        } else {
            buffered?.append(place)
        }
    }

    private func hasPrevious(_ event: StoredEvent) -> Bool {
        selection.wantsPrevious && event.revision.main > omitsPreviousThrough
    }
    private func needsPrevious(_ event: StoredEvent) -> Bool { hasPrevious(event) && selection.includes(event) }

    var isMeasured: Bool { unmeasured == nil }

    /// The span will end with the main revision of `next`, the first change that it has not seen.
    func interrupt(at next: Revision) { (unmeasured, through, buffered) = (next, next.main, nil) }

    /// One turn of an unfinished measurement.
    func measure(in view: ReadView, _ events: EventReader, _ settings: WatchHub.Settings, work: inout Int) throws(StoreError) {
        guard let start = unmeasured else { return }
        unmeasured = nil
        let miss: Revision? = try events.forEach(in: view, from: start, through: through, needsPrevious: needsPrevious) {
            (event, reader) throws(StoreError) in
            if work >= settings.turnWork, event.revision > start {
                unmeasured = event.revision
                return false
            }
            work += 1
            guard selection.includes(event) else { return true }
            let length = event.length(previous: hasPrevious(event) ? try event.previous(&reader) : nil)
            add(event.revision, length: length, place: nil, fragmentBytes: settings.fragmentBytes)
            return true
        }
        if let miss { unmeasured = miss }
    }

    /// Whether the view yields the events as they were measured.
    func isReadable(in view: ReadView) -> Bool {
        view.currentRevision >= through && (view.compactRevision == compactRevision || view.compactRevision < first.main)
    }

    /// Encodes events from `start` on. A chunk may be empty, where a long stretch of history holds other keys.
    /// Returns nil if `events` has to wait for the disk: where a chunk ends must not depend on what is cached.
    func chunk(from start: Revision, in view: ReadView, _ events: EventReader, _ settings: WatchHub.Settings, work: inout Int)
        throws(StoreError)
        -> EventChunk?
    {
        var output = ByteWriter(capacity: min(length, settings.sliceBytes))
        var next: Revision?
        var changes = 0
        let miss: Revision? = try events.forEach(
            in: view, from: start, through: last.main, needsPrevious: needsPrevious
        ) { (event, reader) throws(StoreError) in
            guard event.revision <= last else { return false }
            guard output.count < settings.sliceBytes, changes < settings.turnWork else {
                next = event.revision
                return false
            }
            if selection.includes(event) {
                event.encode(previous: hasPrevious(event) ? try event.previous(&reader) : nil, into: &output)
            }
            changes += 1
            return true
        }
        work += changes + WatchHub.work(ofBytes: output.count)
        return miss == nil ? EventChunk(bytes: output.array(), next: next) : nil
    }
}

/// Encoded events of a span.
struct EventChunk {
    let bytes: [UInt8]
    /// Where the next chunk starts; nil for the last.
    let next: Revision?
}
