/// A dictionary for entries that may be forgotten. It is emptied when it is full.
struct V2Cache<Key: Hashable, Value> {
    private static var capacity: Int { 1_024 }

    private var entries: [Key: Value] = [:]

    subscript(key: Key) -> Value? {
        get { entries[key] }
        set {
            if entries.count >= Self.capacity { entries = [:] }
            entries[key] = newValue
        }
    }
}

/// What requests of one event loop have learned that saves later ones work. Paths are hashed, so that entries are small.
final class V2Hints {
    struct Wait: Hashable {
        private let pathHash: Int
        private let isRecursive: Bool
        private let index: Int64

        init(_ request: V2KeysRequest, from index: Int64) {
            (pathHash, isRecursive, self.index) = (request.path.hashValue, request.isRecursive, index)
        }
    }

    /// How many names an append should offer, for directories with several writers.
    var appendWidths: V2Cache<Int, Int> = V2Cache()
    /// Waits for which error 401 came too late, because their head had been sent.
    var outdatedWaits: V2Cache<Wait, Void> = V2Cache()
    /// Leases that were granted for files without attributes. Nothing else distinguishes them from the leases of v3 clients.
    var unrecordedLeases: V2Cache<Int64, Void> = V2Cache()
}
