import EtcdAPI

/// Chooses the ranges in which the keys under a prefix are read, page by page.
///
/// etcd visits every key of a range to count it, whatever the limit, so ranges that all extend to the end of the prefix would take
/// quadratic time. A range therefore covers only keys that share their first `width` bytes with the cursor. After a high count it
/// narrows to the keys that differ from the cursor in the last byte. It widens in doubling steps while ranges are read to their end.
struct PrefixScan {
    private static let cheapCount: Int64 = 20_000

    private let prefix: [UInt8]
    /// The ranges that the scan is limited to, from the one that holds the cursor; nil for no limit.
    private var readable: ArraySlice<ReadableRange>?
    private var width: Int
    /// The next reduction of `width`. It starts at 0, because the adjacent name is often the next one.
    private var step: Int = 0
    /// The first key that has not been read; nil at the end.
    private(set) var cursor: [UInt8]?

    /// - Parameters:
    ///   - start: the cursor of an earlier scan; empty to begin.
    ///   - readable: sorted by their first key.
    init(prefix: [UInt8], start: [UInt8] = [], readable: [ReadableRange]? = nil) {
        self.readable = readable?[...]
        self.prefix = prefix
        width = max(prefix.count, start.count - 1)
        move(to: start.isEmpty || start.lexicographicallyPrecedes(prefix) ? prefixRange(prefix).key : start)
    }

    /// The next range to read. An end of one zero byte means no end.
    var range: (key: [UInt8], end: [UInt8])? {
        guard let cursor else { return nil }
        let end: [UInt8] = prefixRange(Array(cursor.prefix(width))).end
        guard let limit = readable?.first, end == [0] || !limit.ends(after: end) else { return (cursor, end) }
        return (cursor, limit.end)
    }

    /// - Parameters:
    ///   - count: of all keys in ``range``.
    ///   - hasMore: the page did not reach the end of the range.
    ///   - next: the first key of interest after those of the page; nil if the page was empty.
    mutating func advance(count: Int64, hasMore: Bool, next: [UInt8]?) {
        guard let (key, end) = range else { return }
        if hasMore, let next {
            if count > Self.cheapCount { width = max(prefix.count, next.count - 1) }
            step = 0
            return move(to: next)
        }
        width = max(prefix.count, min(width, key.count) - step)
        step = min(max(1, step * 2), key.count)
        guard end != [0] else { return cursor = nil }
        move(to: next.flatMap { end.lexicographicallyPrecedes($0) ? $0 : nil } ?? end)
    }

    private mutating func move(to key: [UInt8]) {
        var next: [UInt8] = key
        if let remaining = readable?.drop(while: { !$0.ends(after: key) }) {
            readable = remaining
            guard let first = remaining.first else { return cursor = nil }
            if key.lexicographicallyPrecedes(first.key) { next = first.key }
        }
        cursor = next.starts(with: prefix) ? next : nil
    }
}
