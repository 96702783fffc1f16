import HTTP

/// Limits enrolment requests by their source, so that one host cannot keep the others from renewing.
struct EnrolmentLimiter {
    static let mostSources: Int = 4_096
    static let mostRunning: Int = 8
    /// Beyond those, so that a busy fleet does not hold up revocations and rotations.
    static let reservedForMembers: Int = 4

    private var sources: [String: TokenBucket] = [:]
    private var running: Int = 0

    /// If this returns true, ``finish()`` must follow.
    /// - Parameter now: monotonic nanoseconds.
    mutating func begin(from source: String, isMember: Bool = false, now: UInt64) -> Bool {
        if sources.count >= Self.mostSources, sources[source] == nil { sources = [:] }
        guard running < Self.mostRunning + (isMember ? Self.reservedForMembers : 0),
            sources[source, default: TokenBucket(burst: 30, perSecond: 5)].take(now: now)
        else {
            return false
        }
        running += 1
        return true
    }

    mutating func finish() { running -= 1 }

    /// The source has presented a valid token. It may be a NAT with many more hosts that are joining.
    mutating func forgive(_ source: String) { sources[source] = nil }
}
