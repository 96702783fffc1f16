import EtcdAPI

/// One watcher. It is either in a ``Cohort`` or parked on its stream.
final class Watcher {
    /// What a watcher holds besides its keys, at most: itself, a group, a cohort, a span, and its entry in the stream's table.
    static let overheadBytes = 512

    let id: Int64
    let selection: Selection
    let wantsProgress: Bool
    let fragments: Bool
    /// Ended, though the response that it is being sent may still have to be completed.
    var isEnded = false
    /// Nothing was sent since the last progress tick, or since the creation, so the next tick sends a notification.
    var idleSinceTick = true
    /// See ``LaggingTenants``.
    var isListedAsLagging: Bool = false
    unowned let stream: WatchStream
    /// The oldest revision that it may still need. While it is in a cohort, the cohort's counts.
    var next: Int64
    var cohort: Cohort?
    var group: WatcherGroup?
    /// While parked: the response that it is owed.
    var span: EventSpan?
    fileprivate unowned var predecessor: Watcher?
    fileprivate unowned var successor: Watcher?

    init(id: Int64, request: WatchCreateRequest, selection: Selection, next: Int64, stream: WatchStream) {
        self.id = id
        self.selection = selection
        self.next = next
        self.stream = stream
        wantsProgress = request.progressNotify
        fragments = request.fragment
    }

    /// What a watcher of this selection is charged.
    static func cost(of selection: Selection) -> Int {
        overheadBytes + selection.range.first.count + selection.range.rangeEnd.count
    }
}

/// A queue with removal in constant time. A watcher is in one list at most; its stream owns it, so the links do not.
struct WatcherList {
    private(set) unowned var first: Watcher?
    private unowned var last: Watcher?

    var isEmpty: Bool { first == nil }

    mutating func append(_ watcher: Watcher) {
        watcher.predecessor = last
        if let last { last.successor = watcher } else { first = watcher }
        last = watcher
    }

    mutating func remove(_ watcher: Watcher) {
        let (before, after) = (watcher.predecessor, watcher.successor)
        if let before { before.successor = after } else { first = after }
        if let after { after.predecessor = before } else { last = before }
        (watcher.predecessor, watcher.successor) = (nil, nil)
    }

    func forEach(_ body: (Watcher) -> Void) {
        var current = first
        while let watcher = current {
            current = watcher.successor
            body(watcher)
        }
    }
}
