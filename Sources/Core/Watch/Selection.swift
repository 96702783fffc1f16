import Bytes
import EtcdAPI
import MVCC

/// The events that a watcher asks for. Watchers with equal selections are sent the same bytes.
struct Selection {
    let range: KeyRange
    let wantsPuts: Bool
    let wantsDeletes: Bool
    let wantsPrevious: Bool

    init(_ request: WatchCreateRequest) {
        // An empty key means the smallest one.
        range = KeyRange(key: request.key.isEmpty ? [0] : request.key, rangeEnd: request.rangeEnd)
        wantsPuts = !request.filters.contains(.noput)
        wantsDeletes = !request.filters.contains(.nodelete)
        wantsPrevious = request.prevKv
    }

    func wants(deletion: Bool) -> Bool { deletion ? wantsDeletes : wantsPuts }
    func includes(_ event: StoredEvent) -> Bool { wants(deletion: event.isDeletion) && range.contains(event.key) }
    func wantsPrevious(ofDeletion deletion: Bool) -> Bool { wantsPrevious && wants(deletion: deletion) }

    /// A total order that sorts by the first key.
    static func compare(_ a: Selection, _ b: Selection) -> Int {
        let byFirst = a.range.first.withUnsafeBytes { compareBytes($0, b.range.first) }
        guard byFirst == 0 else { return byFirst }
        let byEnd = UpperBound.compare(UpperBound(a.range), UpperBound(b.range))
        return byEnd != 0 ? byEnd : a.options - b.options
    }

    private var options: Int { (wantsPuts ? 1 : 0) | (wantsDeletes ? 2 : 0) | (wantsPrevious ? 4 : 0) }
}

/// Where a range ends. It shares its bytes with the range.
struct UpperBound {
    /// nil: the range has no end.
    private let key: [UInt8]?
    private let isInclusive: Bool

    init(_ range: KeyRange) {
        switch range.end {
        case .single: (key, isInclusive) = (range.first, true)
        case .before(let end): (key, isInclusive) = (end, false)
        case .open: (key, isInclusive) = (nil, true)
        }
    }

    func covers(_ other: UnsafeRawBufferPointer) -> Bool {
        guard let key else { return true }
        return compareBytes(other, key) < (isInclusive ? 1 : 0)
    }

    static func compare(_ a: UpperBound, _ b: UpperBound) -> Int {
        guard let first = a.key, let second = b.key else { return (a.key == nil ? 1 : 0) - (b.key == nil ? 1 : 0) }
        let order = first.withUnsafeBytes { compareBytes($0, second) }
        return order != 0 ? order : (a.isInclusive ? 1 : 0) - (b.isInclusive ? 1 : 0)
    }
}
