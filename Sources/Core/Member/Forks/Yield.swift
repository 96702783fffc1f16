import Host

/// The last moments of a member that has yielded to its cluster. It takes no new calls.
struct Yield {
    /// A page file that commits no faster is not waited for. The WAL has the same writes.
    private static let longestCommit: Instant.Span = .seconds(1)

    private let earliestStop: Instant

    /// The other voters of this member's side need its vote for their own confirmation, so it stays for an election timeout.
    init(isOnlyVoter: Bool, electionTimeout: Instant.Span, now: Instant) {
        earliestStop = isOnlyVoter ? now : now + electionTimeout
    }

    func nextWake(_ now: Instant) -> Instant { now < earliestStop ? earliestStop : earliestStop + Self.longestCommit }

    /// - Parameter isCommitted: the page file, in which an operator looks for lost writes, has all of them.
    func isOver(isCommitted: Bool, now: Instant) -> Bool {
        now >= (isCommitted ? earliestStop : earliestStop + Self.longestCommit)
    }
}
