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
    private var wait: CallWait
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
    /// For a `Lock` or `Campaign`: the current attempt went to a member that keeps its key.
    private var isKeyKept: Bool = false
    /// An earlier attempt of such a call may have created its key.
    private var mayHaveKey: Bool = false

    /// Three election timeouts by default, which is how long a member keeps a stream that requires a leader.
    private static let leaderPatience: Instant.Span = .seconds(3)
    /// The same while no member responds. The cluster may have a leader, and direct clients outlast a short break.
    private static let cutOffPatience: Instant.Span = .seconds(30)

    public init(_ balancer: any Balancer, _ tokens: TokenKeeper) {
        self.balancer = balancer
        self.tokens = tokens
        wait = CallWait(balancer.waitingCalls)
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
        mayHaveKey = false
        wait.callBegan()
    }

    /// The client has left, or has been answered.
    public func finish(_ owner: some CallOwner) {
        pause.take()?.cancel()
        leaderTimer.take()?.cancel()
        if let endpoint { wait.abandoned(at: endpoint) }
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
            let isTemporary: Bool = mayHaveKey ? balancer.view.leaderlessSince != nil : balancer.view.expectsEndpoint
            return carryOut(attempts.foundNobody(isTemporary: isTemporary, terms(owner)), owner)
        }
        if kind.repeats == .ifKeyIsKept { isKeyKept = balancer.view.endpoint(id)?.keepsLockKeys == true }
        // Members check the token of a watch or keep-alive stream for its messages.
        if let token, !attempts.isRetry, !kind.isLongLived { tokens.use(token, at: id) }
        guard owner.openStream(at: id) else {
            attempts.markTried(id)
            return carryOut(attempts.failed(.neverProcessed, terms(owner)), owner)
        }
        balancer.began(id)
        (endpoint, began, responseBeganAt) = (id, now, nil)
        wait.attemptBegan(at: id, isPrompt: kind.isPrompt)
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
        guard !attempts.isRetry else {
            // etcd's Campaign would not notice that the old member has withdrawn the key while it waited.
            let unsuited: [EndpointID] = mayHaveKey ? balancer.view.endpoints.filter { !$0.keepsLockKeys }.map(\.id) : []
            return tokens.pick(kind.balancing, for: token, excluding: attempts.tried + unsuited)
        }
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
        wait.attemptEnded(at: id)
        owner.releaseStream(state)
        balancer.finished(id, outcome, latency: responseBeganAt.flatMap { $0 > began ? ($0 - began).duration : nil })
    }

    // MARK: The member's response

    public func responseBegan(at time: Instant) {
        responseBeganAt = time
        wait.responseBegan()
    }

    /// Takes the number of unanswered requests on a keep-alive stream, whenever that may have changed.
    public func renewalsChanged(unanswered count: Int) { wait.renewalsChanged(unanswered: count, at: endpoint) }

    /// Counts bytes of the request or the response. Those of a stream without an end do not add up to one transfer.
    public func transferred(_ bytes: Int) {
        if kind.isPrompt || kind.isMemberSpecific, let endpoint { wait.transferred(bytes, at: endpoint) }
    }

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
        guard !attempts.passedOn, !error.endsLogin else { return false }
        if kind.isPrompt, error.isTimeout, let endpoint { balancer.waitingCalls.timedOut(at: endpoint) }
        if error.refusesToken, anotherMemberMayAcceptToken(), owner.canMove {
            retryElsewhere(.complete, owner)
            return true
        }
        if mayHaveKey, recoversKey(from: error, owner) { return true }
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
        let isRepeatable: Bool = repeats == .always
        guard isRepeatable || (wasHeld && hasAnotherMember) else { return false }
        // The member or the proxy has already waited for an election.
        if requiresLeader, error == .noLeader, let since = balancer.view.noLeaderReportedSince,
            hasLasted || balancer.now - since >= Self.leaderPatience
        {
            return false
        }
        // A renewal may fail slowly at every attempt.
        if kind.shape != .keepAlive { noteLifetime() }
        lastRefusal = error
        fail(isRepeatable ? .answeredUnavailable : .neverProcessed, spansElection ? .abandoned : .unavailable, .complete, owner)
        return true
    }

    /// Handles an error of a repeated `Lock` or `Campaign`, whose key may hold the lock. True if the error is not passed on.
    private func recoversKey(from error: MemberError, _ owner: some CallOwner) -> Bool {
        if EtcdError.asksForNewToken(error.message) {
            // etcd's client logs in and sends the call again, which is safe only if it cannot reach etcd.
            if balancer.view.endpoints.allSatisfy({ $0.keepsLockKeys || $0.standing == .forbidden }) { return false }
            endAttempt(.succeeded, .complete, owner)
            owner.end(.inDoubt(beforeHandshake: false))
            return true
        }
        // The old member may have been the leader. These services report the errors of an election without their code.
        guard EtcdError.allCases.contains(where: { $0.code == .unavailable && $0.message == error.message }) else { return false }
        noteLifetime()
        lastRefusal = error
        fail(.answeredUnavailable, .abandoned, .complete, owner)
        return true
    }

    /// The whole response has been passed on.
    public func completed(_ error: MemberError?, _ owner: some CallOwner) {
        // A leader's crash fails all writes in flight at its followers at once, which is no reason to eject them.
        let isMembersFault =
            error?.code == .unavailable && !kind.changesMembership && error?.message != EtcdError.timeoutDueToLeaderFail.message
            && error?.endsLogin == false
        endAttempt(!isMembersFault ? .succeeded : spansElection ? .abandoned : .unavailable, .complete, owner)
    }

    /// The requests that a silent leader has swallowed all time out together, seconds after their member has recovered.
    private var spansElection: Bool { endpoint.flatMap(balancer.view.endpoint)?.electedAt.map { $0 > began } ?? false }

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
        if leaderTimer == nil { checkLeader(after: Self.leaderPatience, owner) }
    }

    private func checkLeader(after delay: Instant.Span, _ owner: some CallOwner) {
        leaderTimer = balancer.after(delay) { [self] in
            leaderTimer = nil
            guard owner.isClientWaiting, let since = balancer.view.leaderlessSince else { return }
            let isOverdue: Bool =
                balancer.now - since >= Self.cutOffPatience
                || balancer.view.noLeaderReportedSince.map { balancer.now - $0 >= Self.leaderPatience } == true
            // A member that responds ends the stream itself, by its own election timeout. A quiet JSON stream that has moved is
            // unknown to it until the next message.
            let isAttended: Bool = balancer.view.endpoints.contains {
                $0.id == endpoint && !$0.isSilent && (responseBeganAt != nil || $0.standing != .down && !attempts.isRetry)
            }
            guard isOverdue, !isAttended else { return checkLeader(after: .seconds(1), owner) }
            finish(owner)
            owner.end(.refused(.noLeader))
        }
    }

    private var wasRefusedForLeader: Bool { requiresLeader && lastRefusal == .noLeader }

    // MARK: Failures

    public func streamClosed(_ closure: Closure, _ owner: some CallOwner) {
        guard let endpoint else { return }
        if let ending = endingCausedByClient(closure.cause, owner) {
            wait.abandoned(at: endpoint)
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
        if !wasSent || leavesMember(for: reason, owner) { leave(wasSent: wasSent, owner) }
    }

    private func leavesMember(for reason: LeaveReason, _ owner: some CallOwner) -> Bool {
        guard !reason.memberIsSilent else { return true }
        let canRepeat: Bool = repeats == .always && attempts.canReplay && !attempts.passedOn && owner.canMove
        // A waiter that moves may lose its place in the queue.
        if kind.repeats == .ifKeyIsKept { return canRepeat && !reason.sparesSessions && reason != .removed }
        // A long response would start over, and a watch that resumes may find its revision compacted.
        if reason.isLag { return canRepeat && (kind.shape == .keepAlive || kind.shape != .watch && responseBeganAt == nil) }
        return canRepeat || reason != .delayed && kind.shape != .unary && !kind.isMemberSpecific
    }

    /// Watch events fill the call's connection. A keep-alive stream goes on at the same member, on another connection.
    public func connectionIsBusy(_ owner: some CallOwner) {
        guard kind.shape == .keepAlive, owner.canMove, let id = endpoint else { return }
        noteLifetime()
        endAttempt(.abandoned, .open, owner)
        start(owner, at: balancer.now, endpoint: id)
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
        if kind.isLongLived || kind.repeats == .ifKeyIsKept { attempts.streamLasted(balancer.now - began) }
        if hasLasted { lastRefusal = nil }
    }

    private func fail(_ failure: AttemptFailure, _ outcome: Outcome, _ state: StreamState, _ owner: some CallOwner) {
        if kind.repeats == .ifKeyIsKept {
            // The probes may have found etcd there since the attempt began.
            isKeyKept = repeats == .always
            mayHaveKey = mayHaveKey || failure != .neverProcessed
        }
        attempts.markTried(endpoint)
        endAttempt(outcome, state, owner)
        if attempts.passedOn { return owner.end(.lostMember) }
        guard owner.canMove else { return owner.end(lastRefusal.map(Ending.refused) ?? .lostMember) }
        owner.forgetResponse()
        carryOut(attempts.failed(failure, terms(owner)), owner)
    }

    /// What applies to the current attempt.
    private var repeats: CallKind.Repeat {
        guard kind.repeats == .ifKeyIsKept else { return kind.repeats }
        return isKeyKept && endpoint.flatMap(balancer.view.endpoint)?.keepsLockKeys != false ? .always : .ifNeverProcessed
    }

    private func terms(_ owner: some CallOwner) -> AttemptLoop.Terms {
        AttemptLoop.Terms(
            repeats, now: balancer.now, deadline: owner.deadline,
            window: retryWindow, budget: balancer.mayRetry)
    }

    private var retryWindow: Instant.Span {
        if wasRefusedForLeader { return Self.leaderPatience }
        // Such a stream has to last until the proxy can report that there is no leader.
        let awaitsVerdict: Bool = leaderTimer != nil
        return balancer.view.mayBePaused || awaitsVerdict ? ConnectionTimeouts.pause : AttemptLoop.window
    }

    private func carryOut(_ step: AttemptStep, _ owner: some CallOwner) {
        switch step {
        case .again(let delay) where delay.nanoseconds == 0: start(owner, at: balancer.now)
        case .again(let delay): pause = balancer.after(delay) { [self] in start(owner, at: balancer.now) }
        case .passOn: owner.end(lastRefusal.map(Ending.refused) ?? .noEndpoint)
        case .unavailable where mayHaveKey: owner.end(lastRefusal.map(Ending.refused) ?? .inDoubt(beforeHandshake: false))
        case .unavailable:
            owner.end(kind.isWrite || wasRefusedForLeader ? lastRefusal.map(Ending.refused) ?? .noEndpoint : .noEndpoint)
        case .inDoubt where wasRefusedForLeader: owner.end(.refused(.noLeader))
        case .inDoubt: owner.end(.inDoubt(beforeHandshake: failedBeforeHandshake))
        case .breakOff: owner.end(.lostMember)
        }
    }
}
