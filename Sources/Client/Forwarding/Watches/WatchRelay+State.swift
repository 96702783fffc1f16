import EtcdAPI

// What a relay keeps of each watcher and request.
extension WatchRelay {
    /// Where a watcher's events come from.
    enum Source: Equatable {
        /// A request to create it again has been sent.
        case creating
        /// A watch on this stream, under this ID.
        case own(Int64)
        /// A ``SharedWatch``. The member knows nothing of it on this stream.
        case shared
    }

    /// Keeps a watcher without a request small.
    final class Request {
        let create: WatchCreateRequest

        init(_ create: WatchCreateRequest) { self.create = create }
    }

    struct Watcher {
        /// nil beyond the relay's limits.
        let request: Request?
        var source = Source.creating
        /// The first revision that the client may not have received.
        var next: Int64
        /// The first revision after its last event, or else its start. No event lies between this and `next`.
        var afterEvents: Int64
        /// Where its watch at the member was asked to start. An earlier event shows that the member is faulty.
        var earliest: Int64 = 0
        var barrier: ProgressRequests.Barrier
        /// Its start revision is known not to have been compacted.
        var isLive: Bool
        /// Its source may be behind what the client has received.
        var isResumed = false
        /// Its watch at the member began before `next`, and has delivered nothing yet.
        var startsEarly = false
        /// The client has part of a response, or a long one whose last revision is not known.
        var isInPieces = false
        var isCancelling = false
    }

    struct Creation {
        let request: WatchCreateRequest
        /// The watcher that is created again; nil if the client waits for the response.
        var resumes: Int64?
        var floor: ResponseHeader?
        var barrier: ProgressRequests.Barrier
    }

    struct HeldRequest {
        let request: WatchRequest.RequestUnion?
        let message: [UInt8]
        let floor: ResponseHeader?

        init(_ request: WatchRequest.RequestUnion?, _ message: [UInt8], _ floor: ResponseHeader?) {
            self.request = request
            self.message = message
            self.floor = floor
        }

        var keptBytes: Int { 2 * message.count + 192 }
    }

    /// What the current member has shown.
    enum MemberStanding {
        /// It has created no watcher yet, and neither has an earlier one.
        case first
        /// It has taken over after a failure, and has created no watcher yet.
        case successor
        /// It has accepted the token, and continues the client's history.
        case proven
    }

    /// What the ``WatchCoalescer`` has to know.
    enum Change {
        /// The watcher is new, or has come further: it may be able to join a shared watch.
        case advanced(Int64)
        case unshared(Int64)
        case ended(Int64)
    }
}

extension WatchCreateRequest {
    /// The memory that keeping the request takes.
    var keptBytes: Int { key.count + rangeEnd.count + filters.count * 8 + 128 }
}
