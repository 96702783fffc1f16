import Bytes
import DequeModule
import EtcdAPI

/// The watchers of one client stream and how far each has come, so that they can continue elsewhere with no event lost, repeated or out of order.
///
/// Messages are framed, prefix included. They pass unchanged until a watcher first moves. From then on the member chooses upstream IDs, and the
/// relay assigns the client's IDs by a member's rules.
public struct WatchRelay {
    public enum Problem: Error, Equatable, Sendable {
        /// The member's responses do not match the requests.
        case outOfStep(String)
        /// The member does not know the token, but another one may. The relay is unchanged.
        case tokenRefused
        /// The client has to log in and resume by itself.
        case tokenEnded
        case otherCluster

        /// For the client.
        public var description: String {
            switch self {
            case .outOfStep(let text): "quorate proxy: unexpected watch response: \(text)"
            case .tokenRefused, .tokenEnded: "quorate proxy: the watch has to be resumed, which requires a new auth token"
            case .otherCluster: otherClusterText
            }
        }
    }

    /// Framed messages to be sent.
    public struct Output: ~Copyable {
        public var toMember = ByteWriter(capacity: 0)
        public var toClient = ByteWriter(capacity: 0)

        public init() {}
    }

    /// Of further watchers only the IDs are kept, so their stream cannot move.
    static let maximumWatches = 65_536
    static let maximumRequestBytes = 16 << 20
    static let mostCompacted = 64

    /// By the client's IDs.
    var watchers: [Int64: Watcher] = [:]
    /// The client's IDs by the member's.
    var clientIDs: [Int64: Int64] = [:]
    /// The last watchers that were cancelled as compacted. etcd keeps them until the client cancels them too, and confirms that.
    var compacted = Deque<(clientID: Int64, memberID: Int64)>()
    /// The member has been given IDs of the client's choice, which it may assign again once they are free.
    var hasPassedIDs = false
    /// Where a member would look for the next automatic ID.
    var nextID: Int64 = 0
    /// Sent and not answered. Members answer them in order.
    var creations = Deque<Creation>()
    /// Requests that wait for an earlier response or for a handover, and all that follow them.
    var held = Deque<HeldRequest>()
    var progress = ProgressRequests()
    /// Of the requests in `watchers`, `creations` and `held`.
    var requestBytes = 0
    /// The one with the highest revision so far.
    var lastHeader: ResponseHeader?
    /// The highest revision of an event or progress notification that the client has received.
    var reportedRevision: Int64 = 0
    var standing = MemberStanding.first
    /// Watchers without a request, or whose position is not known.
    var immovableCount = 0
    var sharedCount = 0
    /// For the ``WatchCoalescer``; nil if there is none.
    var changes: [Change]?
    /// Creations and cancellations wait.
    var isPaused = false
    /// The client has the beginning of a long response, and nothing can be sent to it before the end.
    var isInLongResponse = false
    /// The IDs at the member may differ from the client's, so no message can pass unread.
    public internal(set) var isTranslated = false
    /// False once a request has passed unread.
    public private(set) var followsRequests = true

    public init() {}

    public var keptBytes: Int { requestBytes + 192 * watchers.count }
    /// Whether the watchers can continue at another member. Otherwise the stream ends with its member, and the client resumes by itself.
    public var canMove: Bool { followsRequests && immovableCount == 0 && !isInLongResponse }
    /// The relay may have requests of its own after the client's last.
    var needsRequestStream: Bool { followsRequests && keptBytes > 0 }
    var ownCount: Int { watchers.count - sharedCount }

    // MARK: From the client

    /// - Parameter floor: the newest response that the client has recently received from any member.
    public mutating func fromClient(_ message: UnsafeRawBufferPointer, floor: ResponseHeader? = nil, _ output: inout Output) {
        guard followsRequests, let request = try? WatchRequest(decoding: message.withoutPrefix) else {
            // The member will refuse what cannot be read.
            stopFollowingRequests(&output)
            return output.toMember.append(message)
        }
        guard held.isEmpty, !mustWait(request.requestUnion) else {
            return hold(HeldRequest(request.requestUnion, Array(message), floor), first: false)
        }
        send(request.requestUnion, message, floor, &output)
    }

    /// Further requests pass unread.
    public mutating func stopFollowingRequests(_ output: inout Output) {
        followsRequests = false
        release(&output)
    }

    private func mustWait(_ request: WatchRequest.RequestUnion?) -> Bool {
        guard followsRequests else { return false }
        switch request {
        case .createRequest: return isPaused
        // Only a member can report the progress of all watchers at one revision.
        case .progressRequest: return !creations.isEmpty || sharedCount > 0
        case .cancelRequest(let cancel):
            if isPaused { return true }
            guard let watcher = watchers[cancel.watchId], case .own = watcher.source, !watcher.isCancelling else {
                // It may mean a watcher that has no ID yet.
                return !creations.isEmpty || isInLongResponse
            }
            return false
        case nil: return false
        }
    }

    mutating func hold(_ request: HeldRequest, first: Bool) {
        requestBytes += request.keptBytes
        if first { held.prepend(request) } else { held.append(request) }
    }

    /// Sends the held requests that need not wait any longer.
    mutating func release(_ output: inout Output) {
        while let next = held.first, !mustWait(next.request) {
            held.removeFirst()
            requestBytes -= next.keptBytes
            next.message.withUnsafeBytes { send(next.request, $0, next.floor, &output) }
        }
    }

    private mutating func send(
        _ request: WatchRequest.RequestUnion?, _ message: UnsafeRawBufferPointer, _ floor: ResponseHeader?, _ output: inout Output
    ) {
        switch request {
        case .createRequest(let create):
            // This watcher's notifications could not be told from those for the whole stream.
            if create.watchId == WatchResponseSummary.streamID { isTranslated = true }
            // An announcement would cancel this one.
            if create.watchId == WatchContinuation.announcementID { isTranslated = true }
            requestBytes += create.keptBytes
            creations.append(Creation(request: create, floor: floor, barrier: progress.barrier(&output.toMember)))
            if isTranslated, create.watchId != 0 {
                output.toMember.append(creationOf: create, from: create.startRevision)
            } else {
                hasPassedIDs = hasPassedIDs || create.watchId != 0
                output.toMember.append(message)
            }
        case .cancelRequest(let cancel):
            switch watchers[cancel.watchId]?.source {
            case .own(let known):
                watchers[cancel.watchId]?.isCancelling = true
                output.toMember.append(cancellationOf: known)
            case .shared: confirmCancellation(cancel.watchId, &output)
            case .creating, nil:
                let known = compacted.first { $0.clientID == cancel.watchId }?.memberID
                if let id = isTranslated ? known : cancel.watchId { output.toMember.append(cancellationOf: id) }
            }
        case .progressRequest: progress.askForClient(floor: floor, &output.toMember)
        case nil: output.toMember.append(message)
        }
    }

    mutating func confirmCancellation(_ id: Int64, _ output: inout Output) {
        forget(id)
        output.toClient.framed { WatchResponse(header: lastHeader, watchId: id, canceled: true).encode(into: &$0) }
    }

    mutating func forget(_ id: Int64) {
        setInPieces(id, false)
        setSource(id, .creating)
        guard let watcher = watchers.removeValue(forKey: id) else { return }
        if let request = watcher.request { requestBytes -= request.create.keptBytes } else { immovableCount -= 1 }
        changes?.append(.ended(id))
    }

    mutating func setSource(_ id: Int64, _ source: Source) {
        guard let index = watchers.index(forKey: id) else { return }
        switch exchange(&watchers.values[index].source, with: source) {
        case .own(let known): if clientIDs[known] == id { clientIDs[known] = nil }
        case .shared:
            sharedCount -= 1
            changes?.append(.unshared(id))
        case .creating: break
        }
        if case .own(let known) = source { clientIDs[known] = id }
        if source == .shared { sharedCount += 1 }
    }

    mutating func setInPieces(_ id: Int64, _ isInPieces: Bool) {
        guard let index = watchers.index(forKey: id), watchers.values[index].isInPieces != isInPieces else { return }
        watchers.values[index].isInPieces = isInPieces
        immovableCount += isInPieces ? 1 : -1
    }

    // MARK: Progress

    /// Called at the progress interval, so that quiet watchers do not resume from a revision that has long been compacted.
    public mutating func intervalPassed(_ output: inout Output) { if progress.tick() { askProgress(&output) } }

    mutating func askProgress(_ output: inout Output) {
        if followsRequests, ownCount > 0 { progress.askForProxy(&output.toMember) }
    }
}

/// For a client whose stream would have to continue in another cluster.
public let otherClusterText = "quorate proxy: the cluster has been replaced or restored since this stream began"
