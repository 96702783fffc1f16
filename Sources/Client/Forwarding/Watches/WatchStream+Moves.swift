import Balancing
import Bytes
import Host

// When and how a stream moves to another upstream stream while its member still serves it. A move that fails changes nothing for the client.
extension WatchStream: MovableWatch {
    final class Move {
        let target: EndpointID
        let began: Instant
        /// nil until the member has answered the client's creations.
        var handover: WatchHandover?
        var stream: (any SideStream)?
        var responses: WatchResponseReader
        var timer: (any LoopTimer)?
        /// Since when requests of the client have waited.
        var heldSince: Instant?
        /// The stream cannot stay, so it fails over if the move fails.
        var isForced = false
        var limit: Instant.Span = WatchStream.longestMove

        init(to target: EndpointID, at now: Instant, responseBytes: Int) {
            self.target = target
            began = now
            responses = WatchResponseReader(limit: responseBytes)
        }

        var keptBytes: Int { (handover?.keptBytes ?? 0) + responses.keptBytes }
    }

    /// Members limit the watchers of a connection, so a stream with more state than this, about 100 watchers, leaves a shared one.
    private static let sharingBytes = 64 << 10
    private static let longestMove = Instant.Span.seconds(10)
    private static let longestMoveFromStall: Instant.Span = .milliseconds(500)
    private static let longestHold = Instant.Span.seconds(1)
    private static let progressInterval = Instant.Span.milliseconds(100)
    /// Creating watchers renews a simple token, so they are rebalanced only just after the client has used it.
    private static let tokenFreshness = Instant.Span.seconds(2)

    var endpoint: EndpointID? { move?.target ?? call.endpoint }
    var watcherCount: Int { relay.ownCount }
    var needsAnotherConnection: Bool { needsOwnConnection && transport.sharesConnection }

    var isReadyToMove: Bool {
        guard let token = call.token else { return move == nil }
        return move == nil && token.usedAt.map { loop.balancer.now - $0 < Self.tokenFreshness } ?? false
    }

    func move(to id: EndpointID) {
        beginMove(to: id)
        settle()
    }

    /// The member has sent GOAWAY. The stream stays for as long as the member allows if it cannot move.
    public func memberIsLeaving() {
        guard let current = call.endpoint, let other = loop.balancer.pick(.read, affinity: nil, excluding: [current]) else {
            return
        }
        dropMove()
        if relay.watchers.isEmpty, relay.canMove { call.leave(wasSent: true, transport) } else { move(to: other) }
    }

    /// The balancer has taken the endpoint out of service. One that lags, or has only been removed from the list, can still hand over.
    public func endpointLeft(_ reason: LeaveReason, wasSent: Bool) {
        if reason == .removed || reason.isLag, wasSent, let other = loop.balancer.pick(.read, affinity: nil, excluding: []) {
            dropMove()
            beginMove(to: other)
            move?.isForced = reason != .slow
            if reason == .stalled { move?.limit = Self.longestMoveFromStall }
            // The review repeats a move that has failed.
            if reason == .slow { loop.review(self) }
            return settle()
        }
        call.endpointLeft(reason, wasSent: wasSent, transport)
    }

    /// Starts or continues a move, after anything that has happened to the stream.
    func settle() {
        guard !isClosed, let current = call.endpoint else { return }
        if move == nil {
            let outgrowsConnection = !needsOwnConnection && stateBytes > Self.sharingBytes
            if outgrowsConnection { needsOwnConnection = true }
            guard relay.needsOwnWatches || (outgrowsConnection && transport.sharesConnection) else { return }
            beginMove(to: current)
        }
        guard let move else { return }
        if isHoldingRequests, move.heldSince == nil { move.heldSince = loop.balancer.now }
        if move.handover == nil {
            if !relay.creations.contains(where: { $0.resumes == nil }) { openSuccessor(move) }
        } else if move.handover?.isAligned(with: relay) == true {
            complete(move)
        }
    }

    private func beginMove(to id: EndpointID) {
        guard move == nil else { return }
        let made = Move(to: id, at: loop.balancer.now, responseBytes: loop.settings.responseBytes)
        move = made
        relay.isPaused = true
        schedule(made)
    }

    private func schedule(_ move: Move) {
        move.timer = loop.balancer.after(Self.progressInterval) { [self] in
            let now = loop.balancer.now
            // Quiet watchers cannot be aligned without progress, so nothing waits for that.
            let patience = relay.progress.isUnreliable ? Self.progressInterval : Self.longestHold
            guard now - move.began < move.limit, now - (move.heldSince ?? now) < patience else { return failMove() }
            schedule(move)
            if move.handover?.isCreated == true { askAllSourcesForProgress() }
        }
    }

    private func openSuccessor(_ move: Move) {
        var requests = ByteWriter(capacity: 64)
        guard loop.balancer.view.isServing(move.target), let handover = WatchHandover(relay, toMember: &requests),
            let stream = transport.openSuccessor(at: move.target)
        else {
            return failMove()
        }
        loop.balancer.began(move.target)
        (move.handover, move.stream) = (handover, stream)
        requests.withBytes(stream.send)
    }

    public func fromSuccessor(_ bytes: UnsafeRawBufferPointer) {
        guard let move else { return }
        let wasCreated = move.handover?.isCreated == true
        var isValid = true
        move.responses.take(bytes) { piece in
            guard isValid, case .message(let message) = piece else { return isValid = false }
            isValid = move.handover?.fromMember(message) == true
        }
        guard isValid, move.responses.keptBytes <= WatchHandover.mostBufferedBytes else { return failMove() }
        settle()
        if self.move === move, !wasCreated, move.handover?.isCreated == true { askAllSourcesForProgress() }
    }

    public func successorEnded() { failMove() }

    private func complete(_ move: Move) {
        guard let handover = move.handover, let stream = move.stream else { return }
        guard loop.balancer.view.isServing(move.target) else { return failMove() }
        let isForProgress = relay.needsOwnWatches
        move.timer?.cancel()
        self.move = nil
        call.continueAt(move.target, transport)
        transport.promote(stream)
        responses = move.responses
        step { $0.adopt(handover, &$1) }
        for message in handover.buffered where !isClosed {
            if let problem = message.withUnsafeBytes({ take(.message($0)) }) { return end(problem) }
        }
        if !isForProgress { loop.host.countRebalance() }
        settle()
    }

    private func failMove() {
        guard let isForced = move?.isForced else { return }
        dropMove()
        if isForced, call.endpoint != nil { return call.leave(wasSent: true, transport) }
        step { relay, output in
            if relay.needsOwnWatches { relay.unshareAll(&output) }
            relay.release(&output)
        }
        loop.retry(self)
        settle()
    }

    func dropMove() {
        guard let move = move.take() else { return }
        relay.isPaused = false
        move.timer?.cancel()
        guard let stream = move.stream else { return }
        stream.close()
        loop.balancer.finished(move.target, .abandoned, latency: nil)
    }
}
