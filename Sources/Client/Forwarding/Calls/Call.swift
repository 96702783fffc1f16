import Balancing
import Bytes
import EtcdAPI
import Host

/// Decides where one call goes, over gRPC, HTTP or a WebSocket, and what follows when an attempt fails. Its ``CallOwner`` does the I/O.
public final class Call {
    public var kind = CallKind.unknown
    public var attempts = AttemptLoop()
    /// Of the current attempt.
    public private(set) var endpoint: EndpointID?

    let balancer: any Balancer
    private let tokens: TokenKeeper
    private(set) var token: SimpleToken?
    private(set) var floor: RevisionFloor?
    private var began = Instant(nanoseconds: 0)
    private var responseBeganAt: Instant?
    private var pause: (any LoopTimer)?
    private var lastRefusal: MemberError?
    /// The client has sent the metadata `hasleader`: it would rather get an error than wait.
    private var requiresLeader: Bool = false
    private var leaderTimer: (any LoopTimer)?
    private var failedBeforeHandshake = false
    /// For a serializable read that goes to a member which may be behind: what its client has seen, and where.
    private var newest: (header: ResponseHeader, endpoint: EndpointID)?

    /// Three election timeouts by default, which is how long a member keeps a stream that requires a leader.
    private static let leaderPatience: Instant.Span = .seconds(3)

    public init(_ balancer: any Balancer, _ tokens: TokenKeeper) {
        self.balancer = balancer
        self.tokens = tokens
    }

    /// An object serves one call after another.
    /// - Parameter floor: of the client's connection.
    public func begin(_ kind: CallKind, token: SimpleToken?, floor: RevisionFloor?, requiresLeader: Bool = false) {
        self.requiresLeader = requiresLeader
        self.kind = kind
        self.token = token
        self.floor = floor
        attempts.reset()
        lastRefusal = nil
        newest = nil
    }

    /// The client has left, or has been answered.
    public func finish(_ owner: some CallOwner) {
        pause.take()?.cancel()
        leaderTimer.take()?.cancel()
        endAttempt(.abandoned, .open, owner)
    }

    // MARK: Attempts

    /// Makes an attempt.
    public func start(_ owner: some CallOwner, at now: Instant) { start(owner, at: now, endpoint: nil) }

    private func start(_ owner: some CallOwner, at now: Instant, endpoint chosen: EndpointID?) {
        pause = nil
        failedBeforeHandshake = false
        guard owner.isClientWaiting else { return }
        guard !balancer.isIdle else { return balancer.whenAwake { [self] in start(owner, at: balancer.now) } }
        viewChanged(owner)
        if kind.isMemberSpecific, balancer.view.pinsMemberCalls { pinToPreferred() }
        guard let id = chosen ?? pickEndpoint(now) else {
            return carryOut(attempts.foundNobody(isTemporary: balancer.view.expectsEndpoint, terms(owner)), owner)
        }
        // Members check the token of a watch or keep-alive stream for its messages.
        if let token, !attempts.isRetry, !kind.isLongLived { tokens.use(token, at: id) }
        guard owner.openStream(at: id) else {
            attempts.markTried(id)
            return carryOut(attempts.failed(.neverProcessed, terms(owner)), owner)
        }
        balancer.began(id)
        (endpoint, began, responseBeganAt) = (id, now, nil)
        owner.sendRequest()
    }

    /// For an attempt whose connection serves no other call: how soon to give that up for another endpoint; nil if none is left.
    public func connectPatience(at id: EndpointID) -> Instant.Span? {
        let view: BalancingView = balancer.view
        let hasAnother: Bool = view.endpoints.contains {
            $0.standing == .serving && $0.id != id && !attempts.tried.contains($0.id)
        }
        return hasAnother && kind.balancing != .member ? view.connectPatience : nil
    }

    private func pinToPreferred() {
        kind.balancing = .member
        for endpoint in balancer.view.endpoints where endpoint.isPreferred && endpoint.awaitsProbe {
            balancer.suspect(endpoint.id)
        }
    }

    private func pickEndpoint(_ now: Instant) -> EndpointID? {
        guard !attempts.isRetry else { return tokens.pick(kind.balancing, for: token, excluding: attempts.tried) }
        let picked =
            token?.isRefusedAnywhere == true
            ? tokens.pick(kind.balancing, for: token, excluding: []) : balancer.pickInBurst(kind.balancing, at: now)
        guard kind.readsLocalState, let seen = floor?.recent(at: now), seen.endpoint != picked else { return picked }
        // Only a response about keys shows by its revision whether it is too old.
        guard kind.balancing == .serializableRead else { return balancer.view.isServing(seen.endpoint) ? seen.endpoint : picked }
        newest = seen
        return picked
    }

    /// A stream that was opened beside the current one, and reported to the balancer, takes over.
    func continueAt(_ id: EndpointID, _ owner: some CallOwner) {
        endAttempt(.abandoned, .open, owner)
        (endpoint, began) = (id, balancer.now)
        responseBeganAt = began
    }

    /// The client has sent a message for which a member checks the stream's token.
    public func tokenWasUsed() { if let token, let endpoint { tokens.use(token, at: endpoint) } }

    private func endAttempt(_ outcome: Outcome, _ state: StreamState, _ owner: some CallOwner) {
        guard let id = endpoint.take() else { return }
        owner.releaseStream(state)
        balancer.finished(id, outcome, latency: responseBeganAt.flatMap { $0 > began ? ($0 - began).duration : nil })
    }

    // MARK: The member's response

    public func responseBegan(at time: Instant) { responseBeganAt = time }

    /// Takes the beginning of a unary response, with its prefix. False if the attempt has ended, because the client has seen a newer state.
    public func accepts(response bytes: UnsafeRawBufferPointer, _ owner: some CallOwner) -> Bool {
        ResponseHeader(beginning: bytes).map { accepts($0, owner) } ?? true
    }

    public func accepts(_ header: ResponseHeader, _ owner: some CallOwner) -> Bool {
        guard let endpoint else { return true }
        if header.revision < newest?.header.revision(owedBy: header) ?? 0, repeatsAtNewest(.open, owner) { return false }
        floor?.note(header, from: endpoint, isWrite: kind.isWrite, at: responseBeganAt ?? began)
        return true
    }

    /// The newest state that the client has recently seen.
    public var seenHeader: ResponseHeader? { floor?.recent(at: balancer.now)?.header }

    /// A stream has passed a message with this header on.
    public func clientSaw(_ header: ResponseHeader) {
        if let endpoint { floor?.note(header, from: endpoint, isWrite: false, at: balancer.now) }
    }

    private func repeatsAtNewest(_ state: StreamState, _ owner: some CallOwner) -> Bool {
        guard let id = newest.take()?.endpoint, attempts.canReplay, balancer.view.isServing(id) else { return false }
        endAttempt(.abandoned, state, owner)
        start(owner, at: balancer.now, endpoint: id)
        return true
    }

    /// The response has ended with an error. True if the call does not end with it.
    public func recovers(from error: MemberError, _ owner: some CallOwner) -> Bool {
        guard !attempts.passedOn else { return false }
        if error.refusesToken, anotherMemberMayAcceptToken(), owner.canMove {
            retryElsewhere(.complete, owner)
            return true
        }
        if error.message == EtcdError.futureRevision.message { return repeatsAtNewest(.complete, owner) }
        // Members of etcd before 3.7, and of earlier releases, lack this call.
        if kind.shape == .rangeStream, error.isUnknownMethod, attempts.canReplay, let endpoint,
            balancer.hasAnother(than: attempts.tried + [endpoint], kind.balancing)
        {
            lastRefusal = error
            retryElsewhere(.complete, owner)
            return true
        }
        guard error.code == .unavailable else { return false }
        // A Quorate member that is starting refuses calls before they can have an effect.
        let wasHeld = error.message.hasPrefix("quorate: ") && attempts.canReplay && !kind.isMemberSpecific
        guard kind.repeats == .always || (wasHeld && hasAnotherMember) else { return false }
        // The member or the proxy has already waited for an election.
        if requiresLeader, error == .noLeader, let since = balancer.view.leaderlessSince,
            hasLasted || balancer.now - since >= Self.leaderPatience
        {
            return false
        }
        // A renewal may fail slowly at every attempt.
        if kind.shape == .watch { noteLifetime() }
        lastRefusal = error
        fail(kind.repeats == .always ? .answeredUnavailable : .neverProcessed, .unavailable, .complete, owner)
        return true
    }

    /// The whole response has been passed on.
    public func completed(_ error: MemberError?, _ owner: some CallOwner) {
        // A leader's crash fails all writes in flight at its followers at once, which is no reason to eject them.
        let isMembersFault =
            error?.code == .unavailable && !kind.changesMembership && error?.message != EtcdError.timeoutDueToLeaderFail.message
        endAttempt(isMembersFault ? .unavailable : .succeeded, .complete, owner)
    }

    /// Notes that the current member does not know the token. It checks that before a request has any effect.
    public func anotherMemberMayAcceptToken() -> Bool {
        guard let endpoint else { return false }
        return tokens.refused(token, by: endpoint, kind.balancing, tried: attempts.tried) && attempts.canReplay
    }

    func retryElsewhere(_ state: StreamState, _ owner: some CallOwner) {
        attempts.markTried(endpoint)
        endAttempt(.abandoned, state, owner)
        owner.forgetResponse()
        carryOut(attempts.again(), owner)
    }

    // MARK: Streams that require a leader

    /// Ends such a stream once no leader has been in reach for a while. etcd's clients silently reconnect after any other error.
    public func viewChanged(_ owner: some CallOwner) {
        guard requiresLeader, kind.isLongLived || kind.shape == .stream && !kind.isWrite else {
            return
        }
        guard balancer.view.leaderlessSince != nil else { return leaderTimer.take()?.cancel() ?? () }
        guard leaderTimer == nil else { return }
        leaderTimer = balancer.after(Self.leaderPatience) { [self] in
            leaderTimer = nil
            guard owner.isClientWaiting else { return }
            // A member that responds ends the stream itself, by its own election timeout. A quiet JSON stream that has moved is
            // unknown to it until the next message.
            let isAttended: Bool = balancer.view.endpoints.contains {
                $0.id == endpoint && !$0.isSilent && (responseBeganAt != nil || $0.standing != .down && !attempts.isRetry)
            }
            if isAttended { return viewChanged(owner) }
            finish(owner)
            owner.end(.refused(.noLeader))
        }
    }

    private var wasRefusedForLeader: Bool { requiresLeader && lastRefusal == .noLeader }

    // MARK: Failures

    public func streamClosed(_ closure: Closure, _ owner: some CallOwner) {
        guard let endpoint else { return }
        if let ending = endingCausedByClient(closure.cause, owner) {
            endAttempt(.abandoned, .closed, owner)
            return owner.end(ending)
        }
        let (outcome, failure) = closure.classification
        // The member may have closed the connection because of that client. A probe shows whether it has failed.
        if closure.isClientDismissed { balancer.suspect(endpoint) }
        failedBeforeHandshake = closure.cause == .connectionLost && closure.connectionEnd == .connectFailed
        if failure != .neverProcessed, !failedBeforeHandshake { noteLifetime() }
        fail(failure, closure.isClientDismissed ? .abandoned : outcome, .closed, owner)
    }

    private func endingCausedByClient(_ cause: Closure.Cause, _ owner: some CallOwner) -> Ending? {
        switch cause {
        // At the deadline a server of grpc-go sometimes sends the reset without the status.
        case .cancelled where owner.deadline.map({ $0 <= balancer.now }) ?? false: .deadlineExceeded
        case .overloaded: .cancelledByMember
        case .malformed where responseBeganAt == nil: .metadataRejected
        default: nil
        }
    }

    /// The balancer has taken the endpoint out of service. A call that was sent and cannot be repeated stays while its member responds.
    /// - Parameter wasSent: The member may have received the request.
    public func endpointLeft(_ reason: LeaveReason, wasSent: Bool, _ owner: some CallOwner) {
        let isMovable = !kind.isMemberSpecific && (kind.shape != .unary || kind.repeats == .always)
        if reason.memberIsSilent || isMovable || !wasSent { leave(wasSent: wasSent, owner) }
    }

    /// The member has sent GOAWAY, and waits for its streams to end. Watches move by a handover; other calls end by themselves.
    public func memberIsLeaving(wasSent: Bool, _ owner: some CallOwner) {
        if kind.shape == .keepAlive, owner.canMove, hasAnotherMember { leave(wasSent: wasSent, owner) }
    }

    public func leave(wasSent: Bool, _ owner: some CallOwner) {
        guard endpoint != nil else { return }
        if wasSent { noteLifetime() }
        fail(wasSent ? .endpointLeft : .neverProcessed, .abandoned, .open, owner)
    }

    /// The proxy shuts down. A stream without an end of its own is ended, so that its client goes elsewhere.
    public func drain(_ owner: some CallOwner) { if kind.shape != .unary, !kind.isMemberSpecific { owner.end(.shuttingDown) } }

    private var hasAnotherMember: Bool { endpoint.map { balancer.hasAnother(than: [$0], kind.balancing) } ?? false }

    private var hasLasted: Bool { kind.isLongLived && balancer.now - began >= AttemptLoop.lastingSpan }

    private func noteLifetime() {
        if kind.isLongLived { attempts.streamLasted(balancer.now - began) }
        if hasLasted { lastRefusal = nil }
    }

    private func fail(_ failure: AttemptFailure, _ outcome: Outcome, _ state: StreamState, _ owner: some CallOwner) {
        attempts.markTried(endpoint)
        endAttempt(outcome, state, owner)
        if attempts.passedOn { return owner.end(.lostMember) }
        guard owner.canMove else { return owner.end(lastRefusal.map(Ending.refused) ?? .lostMember) }
        owner.forgetResponse()
        carryOut(attempts.failed(failure, terms(owner)), owner)
    }

    private func terms(_ owner: some CallOwner) -> AttemptLoop.Terms {
        AttemptLoop.Terms(
            kind.repeats, now: balancer.now, deadline: owner.deadline,
            window: retryWindow, budget: balancer.mayRetry)
    }

    private var retryWindow: Instant.Span {
        wasRefusedForLeader ? Self.leaderPatience : balancer.view.mayBePaused ? ConnectionTimeouts.pause : AttemptLoop.window
    }

    private func carryOut(_ step: AttemptStep, _ owner: some CallOwner) {
        switch step {
        case .again(let delay) where delay.nanoseconds == 0: start(owner, at: balancer.now)
        case .again(let delay): pause = balancer.after(delay) { [self] in start(owner, at: balancer.now) }
        case .passOn: owner.end(lastRefusal.map(Ending.refused) ?? .noEndpoint)
        case .unavailable:
            owner.end(kind.isWrite || wasRefusedForLeader ? lastRefusal.map(Ending.refused) ?? .noEndpoint : .noEndpoint)
        case .inDoubt where wasRefusedForLeader: owner.end(.refused(.noLeader))
        case .inDoubt: owner.end(.inDoubt(beforeHandshake: failedBeforeHandshake))
        case .breakOff: owner.end(.lostMember)
        }
    }
}
