import Host

/// Moves clients off a member before its removal. The leader stops replicating to a removed member, which then cannot report
/// whether its writes were committed.
struct Drain {
    private static let checkInterval: Instant.Span = .milliseconds(50)
    private static let longestWait: Instant.Span = .seconds(2)
    /// The member serves again after this long, in case the removal fails.
    private static let duration: Instant.Span = .seconds(10)
    private static let mostWaiters: Int = 16

    private var end: Instant?
    private var nextCheck: Instant = Instant(nanoseconds: 0)
    private var waiters: [(reply: ReplyAddress, deadline: Instant)] = []

    /// New calls are refused.
    var isActive: Bool { end != nil }
    var nextWake: Instant? { waiters.isEmpty ? end : nextCheck }

    /// The request is answered when the pending writes have finished, or after ``longestWait``.
    mutating func begin(_ reply: ReplyAddress, now: Instant, _ output: inout TurnOutput) {
        guard waiters.count < Self.mostWaiters else { return output.answers.append((reply, .refused(.tooManyRequests))) }
        end = now + Self.duration
        // Calls that were admitted just before are still on their way to the member.
        nextCheck = now + Self.checkInterval
        waiters.append((reply, now + Self.longestWait))
    }

    /// A request that still waits belongs to another leave, which needs the drain.
    mutating func cancel() { if waiters.isEmpty { end = nil } }

    mutating func advance(pendingProposals: Int, now: Instant, _ output: inout TurnOutput) {
        guard let wake = nextWake, wake <= now else { return }
        if waiters.isEmpty { end = nil }
        nextCheck = now + Self.checkInterval
        while let first = waiters.first, pendingProposals == 0 || first.deadline <= now {
            output.answers.append((waiters.removeFirst().reply, .done))
        }
    }
}
