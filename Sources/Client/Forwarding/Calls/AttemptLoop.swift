import Balancing
import Host

/// How one attempt to have a call answered failed.
public enum AttemptFailure: Equatable, Sendable {
    /// No member worked on it: connecting failed, the stream was refused, or its number lies above a GOAWAY's.
    case neverProcessed
    /// The connection or the stream broke; what the member did is not known.
    case lost
    /// The member answered Unavailable.
    case answeredUnavailable
    /// The proxy turned away from the member while the answer was outstanding.
    case endpointLeft
}

/// What to do about a failed attempt.
public enum AttemptStep: Equatable, Sendable {
    /// Make another attempt after this long, at an endpoint that is not in ``AttemptLoop/tried``.
    case again(after: Instant.Span)
    /// Tell the client what the member answered.
    case passOn
    /// Tell the client that the call could not be made: nothing has happened.
    case unavailable
    /// Tell the client that the outcome is not known.
    case inDoubt
    /// Something of the reply has been passed on already: break the stream off.
    case breakOff
}

/// The attempts of one call: where it has been, and what follows when one fails. A value without clock and connections: whoever has those
/// picks endpoints, carries the steps out, and tells how it went.
public struct AttemptLoop: Sendable {
    /// What failures are judged by.
    public struct Terms {
        let repeats: CallKind.Repeat
        let now: Instant
        /// The client's own.
        let deadline: Instant?
        /// How long after the first failure attempts are still made, unless the deadline is sooner.
        let window: Instant.Span
        /// Asked whether another retry is within the budget; otherwise it has to wait.
        let budget: () -> Bool

        public init(
            _ repeats: CallKind.Repeat, now: Instant, deadline: Instant? = nil, window: Instant.Span = AttemptLoop.window,
            budget: @escaping () -> Bool
        ) {
            self.window = window
            self.repeats = repeats
            self.now = now
            self.deadline = deadline
            self.budget = budget
        }
    }

    /// How long the proxy goes on trying after the first failure.
    public static let window = Instant.Span.seconds(10)
    /// See ``streamLasted(_:)``.
    static let lastingSpan: Instant.Span = .seconds(1)
    private static let backoff = Backoff(first: .milliseconds(20), longest: .milliseconds(500))
    /// For a round in which no endpoint could be picked, so that nothing was sent.
    private static let waitingBackoff: Backoff = Backoff(first: .milliseconds(20), longest: .milliseconds(100))

    /// Something of the reply has reached the client.
    public var passedOn = false
    /// The whole request is at hand and can be sent again.
    public var canReplay = true
    /// Endpoints tried in this round.
    public private(set) var tried: [EndpointID] = []
    /// There was an attempt before.
    public private(set) var isRetry = false
    private var firstFailure: Instant?
    private var givesUpAt: Instant?
    private var rounds = 0

    public init() {}

    /// Forgets everything, for the next call.
    public mutating func reset() {
        passedOn = false
        canReplay = true
        isRetry = false
        succeeded()
    }

    /// A member answers again: what was before does not count for the next failure of a stream that lives long.
    public mutating func succeeded() {
        if !tried.isEmpty { tried.removeAll(keepingCapacity: true) }
        (firstFailure, givesUpAt) = (nil, nil)
        rounds = 0
    }

    /// A member has held a long-lived stream open for so long. That counts as success, because a quiet stream gets no response.
    public mutating func streamLasted(_ span: Instant.Span) { if span >= Self.lastingSpan { succeeded() } }

    /// An attempt at this endpoint is over.
    public mutating func markTried(_ endpoint: EndpointID?) { if let endpoint { tried.append(endpoint) } }

    /// No endpoint could be picked.
    /// - Parameter isTemporary: The reason for that may go away by itself.
    public mutating func foundNobody(isTemporary: Bool, _ terms: Terms) -> AttemptStep {
        // Nothing left in this round, or nothing at all.
        tried.isEmpty && !isTemporary ? .unavailable : failed(.neverProcessed, terms, hasUntriedEndpoints: false)
    }

    /// An attempt failed; there may be an endpoint that has not been tried.
    public mutating func failed(_ failure: AttemptFailure, _ terms: Terms) -> AttemptStep {
        failed(failure, terms, hasUntriedEndpoints: true)
    }

    private mutating func failed(_ failure: AttemptFailure, _ terms: Terms, hasUntriedEndpoints: Bool) -> AttemptStep {
        if passedOn { return .breakOff }
        // A write that a member may have worked on is never sent again: the client is told that its outcome is not known.
        guard canReplay, terms.repeats == .always || failure == .neverProcessed else { return answer(to: failure) }
        let first: Instant = firstFailure ?? terms.now
        // The first failure may come before it is known that all members are paused.
        let windowEnd: Instant = max(givesUpAt ?? first + terms.window, terms.window > Self.window ? first + terms.window : first)
        let end: Instant = min(windowEnd, terms.deadline ?? windowEnd)
        (firstFailure, givesUpAt) = (first, end)
        guard terms.now < end else { return answer(to: failure) }
        if hasUntriedEndpoints, terms.budget() { return again() }
        // All have failed, or retries have become too many: a pause, longer each time.
        let isWaiting: Bool = !hasUntriedEndpoints && tried.isEmpty
        let pause = (isWaiting ? Self.waitingBackoff : Self.backoff).delay(rounds)
        rounds += 1
        guard terms.now + pause < end else { return answer(to: failure) }
        if !hasUntriedEndpoints { tried.removeAll(keepingCapacity: true) }
        return again(after: pause)
    }

    /// Another attempt, whatever the budget and the kind of call.
    public mutating func again(after pause: Instant.Span = Instant.Span(nanoseconds: 0)) -> AttemptStep {
        isRetry = true
        return .again(after: pause)
    }

    private func answer(to failure: AttemptFailure) -> AttemptStep {
        switch failure {
        case .answeredUnavailable: .passOn
        case .neverProcessed: .unavailable
        case .lost, .endpointLeft: .inDoubt
        }
    }
}
