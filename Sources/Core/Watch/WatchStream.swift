/// What a watch stream writes to: one `WatchResponse` at a time. It must not call the hub from within these calls.
public protocol WatchOutput: AnyObject {
    /// Appends an encoded `WatchResponse`. Called only while the stream is open.
    func send(_ encoded: UnsafeRawBufferPointer)
    /// Whether the peer takes more. While it does not, no events are queued for it; ``WatchHub/resume(_:)`` continues.
    var isWritable: Bool { get }
    /// Whether it has memory for output that the peer does not take yet.
    var canReadAhead: Bool { get }
    /// ``WatchStream/watcherCount`` has fallen.
    func watchersEnded()
}

extension WatchOutput {
    public var canReadAhead: Bool { false }
    public func watchersEnded() {}
}

/// An output that takes a long response in pieces, as flow control allows. Other outputs are sent every response whole.
public protocol StreamingWatchOutput: WatchOutput {
    func beginResponse(length: Int)
    /// A piece may end anywhere in the message.
    func continueResponse(_ piece: UnsafeRawBufferPointer)
    /// The response in progress cannot be completed. The hub has ended the stream's watchers and sends nothing more.
    func abort(reason: String)
}

/// The watchers that share one gRPC stream, and with it one order of responses.
public final class WatchStream {
    let number: Int
    /// Streams with the same number share their turns.
    public var tenant: Int = 0
    /// The work of its last turn in the send queue.
    var lastWork: Int = 0
    let output: any WatchOutput
    let streamingOutput: (any StreamingWatchOutput)?
    /// nil for the member's own watches.
    let quota: WatchQuota?
    /// By id. Its order never reaches a response: see ``orderedWatchers``.
    var watchers: [Int64: Watcher] = [:]
    /// What `quota` is charged for them.
    var watcherBytes: Int = 0
    /// The IDs of those that asked for progress notifications.
    var notifiedIDs: Set<Int64> = []
    var syncedCount = 0
    var nextID: Int64 = 0
    /// Watchers that wait for the output, oldest first.
    var parked = WatcherList()
    /// The hub's tick at which the parked watchers last made progress.
    var activeAt: Int = 0
    /// The response in progress. Its watcher is the first parked one.
    var transfer: Transfer?
    /// Responses to requests that arrived during a transfer.
    var deferred: [[UInt8]] = []
    /// A progress request that waits until every watcher of the stream has caught up.
    var progressRequested = false
    /// The watchers that the last progress tick has not reached yet, because the output was full.
    var dueNotifications: ArraySlice<Int64> = []
    var isInProgressQueue = false
    var isInSendQueue = false
    var isEnded = false
    let reader: EventReader

    init(number: Int, output: any WatchOutput, quota: WatchQuota?) {
        self.number = number
        self.output = output
        self.quota = quota
        streamingOutput = output as? any StreamingWatchOutput
        // An output that takes only whole responses cannot be left in the middle of one.
        reader = EventReader(mayPause: streamingOutput != nil)
    }

    public var watcherCount: Int { watchers.count }

    func releaseWatcherBytes(_ bytes: Int) {
        watcherBytes -= bytes
        quota?.add(-bytes)
    }

    /// The keys that each watcher selects, in no order.
    public var ranges: some Collection<(key: [UInt8], rangeEnd: [UInt8])> {
        watchers.values.lazy.map { (key: $0.selection.range.first, rangeEnd: $0.selection.range.rangeEnd) }
    }

    /// In ascending order of id.
    var orderedWatchers: [Watcher] { watchers.values.sorted { $0.id < $1.id } }

    /// Events may be sent now, and would overtake no parked watcher.
    var isFree: Bool { parked.isEmpty && output.isWritable }

    /// A parked watcher can be served now.
    var canProceed: Bool { !isEnded && !parked.isEmpty && !reader.isWaiting && (output.isWritable || transfer?.isShort == true) }

    var canReportProgress: Bool { progressRequested && syncedCount == watchers.count && isFree }

    var canNotify: Bool { !dueNotifications.isEmpty && transfer == nil && output.isWritable }
}
