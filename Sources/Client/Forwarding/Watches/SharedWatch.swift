import Balancing
import Bytes
import EtcdAPI
import Host

/// One watch at a member, alone on its stream, whose responses go to the watchers of a group. It does not fail over.
public final class SharedWatch: MovableWatch {
    /// A longer response ends the watch, so that each client receives it under its own flow control.
    private static let longestResponse = 4 << 20
    /// A progress request that is unanswered for so long does not hold back the next.
    private static let progressPatience = Instant.Span.milliseconds(100)

    /// Unowned: it closes its shared watches with their last watchers, and nothing reaches a closed one.
    private unowned let coalescer: WatchCoalescer
    let group: WatchGroup
    let id: EndpointID
    let beganAt: Instant
    /// nil once it has ended.
    var stream: (any SideStream)?
    /// It has passed no event at or after this revision. nil until the member has created it.
    private(set) var floor: Int64?
    var memberCount = 0
    var review: Review?
    private let responses = WatchResponseReader(limit: SharedWatch.longestResponse)
    /// When the unanswered progress request was sent.
    private var askedAt: Instant?

    init(_ coalescer: WatchCoalescer, _ group: WatchGroup, at id: EndpointID) {
        self.coalescer = coalescer
        self.group = group
        self.id = id
        beganAt = coalescer.loop.balancer.now
    }

    /// To be sent with its stream's request.
    public var credentials: WatchCredentials { group.key.credentials }
    /// Of an incomplete response.
    public var keptBytes: Int { responses.keptBytes }

    /// A member that answers the first request reports progress ahead of events, and that ends the watch.
    func begin(on stream: any SideStream) {
        self.stream = stream
        send(.progressRequest(WatchProgressRequest()))
        send(.createRequest(group.key.request))
    }

    private func send(_ request: WatchRequest.RequestUnion) {
        var message = ByteWriter(capacity: 64)
        message.append(request)
        message.withBytes { stream?.send($0) }
    }

    // MARK: Ending

    /// The stream has ended, or has to.
    public func end() { end(resumingAt: nil) }

    /// There is no memory for the rest of an incomplete response.
    public func shedResponse() { if responses.keptBytes > 0 { responses.takeKept().withUnsafeBytes(end(at:)) } }

    /// Watchers resume at the response's first event, because the revisions that a quiet one is known to have seen may have been compacted.
    private func end(at beginning: UnsafeRawBufferPointer) {
        end(resumingAt: WatchResponseSummary(beginning: beginning.withoutPrefix).revisions?.first)
    }

    private func end(resumingAt revision: Int64?) { if stream != nil { coalescer.ended(self, resumingAt: revision ?? 0) } }

    // MARK: Responses

    public func fromMember(_ bytes: UnsafeRawBufferPointer) {
        responses.take(bytes) { piece in
            guard stream != nil else { return }
            switch piece {
            case .message(let message): take(message)
            case .beginning(let beginning): end(at: beginning)
            case .rest, .unreadable: end()
            }
        }
    }

    /// A response in fragments ends the watch, because a watcher cannot leave between two of them.
    private func take(_ message: UnsafeRawBufferPointer) {
        guard let summary = try? WatchResponseSummary(message.withoutPrefix), !summary.canceled,
            summary.header.clusterId == group.key.cluster, summary.created == (floor == nil),
            summary.revisions?.first ?? .max >= floor ?? 0
        else { return end() }
        if summary.fragment { return end(resumingAt: summary.revisions?.first) }
        if summary.created {
            floor = summary.header.revision &+ 1
            return coalescer.began(self)
        }
        if summary.isStreamProgress { askedAt = nil }
        if let last = summary.revisions?.last { floor = last &+ 1 }
        for watcher in group.watchers where watcher.source === self {
            if summary.isStreamProgress {
                watcher.stream.progressed(watcher.id, to: summary.header)
            } else {
                watcher.stream.deliver(to: watcher.id, summary, message, from: id)
            }
            if isBeingReplaced, watcher.source === self, let next = watcher.stream.next(of: watcher.id) {
                coalescer.place(watcher, next: next)
            }
        }
    }

    /// Requests the watch's progress, so that quiet watchers do not resume from a compacted revision.
    func askProgress() {
        guard stream != nil, floor != nil else { return }
        let now = coalescer.loop.balancer.now
        if let askedAt, now - askedAt < Self.progressPatience { return }
        askedAt = now
        send(.progressRequest(WatchProgressRequest()))
    }

    // MARK: Moving

    /// Its watchers are moving to a successor.
    var isBeingReplaced: Bool { stream != nil && group.watches.last !== self }
    var endpoint: EndpointID? { id }
    var watcherCount: Int { isBeingReplaced ? 0 : 1 }
    var needsAnotherConnection: Bool { false }
    var isReadyToMove: Bool { stream != nil && group.watches.count == 1 }

    func move(to id: EndpointID) {
        guard isReadyToMove else { return }
        coalescer.start(in: group, at: id)
        if isBeingReplaced { coalescer.loop.host.countRebalance() }
    }

    /// The member has sent GOAWAY.
    public func memberIsLeaving() {
        guard stream != nil, let other = coalescer.loop.balancer.pick(.read, affinity: nil, excluding: [id]) else { return }
        move(to: other)
    }

    /// The balancer has taken the endpoint out of service. One that lags, or has only been removed from the list, serves until a successor has begun.
    public func endpointLeft(_ reason: LeaveReason) {
        guard reason == .removed || reason.isLag else { return end() }
        memberIsLeaving()
        guard reason != .slow else { return }
        _ = coalescer.loop.balancer.after(.seconds(1)) { [weak self] in self?.end() }
    }
}
