/// Whether this host makes the backups that several hosts could make, where all of them write to one place. The one that works renews a claim
/// there; when that stays as it was, another one takes over. A value that is told the time by a clock which never jumps: a takeover does not depend on hosts' clocks.
///
/// Two may work for a moment. That costs room and loses nothing: files of changes may overlap, and full backups have names of their own.
struct BackupDuty: Equatable {
    /// What stands in the place.
    struct Claim: Equatable {
        var host: String
        /// Goes up with each renewal.
        var count: Int64
        /// When it was written, in seconds of the Unix epoch; earlier releases leave it out. Used only to report health.
        var time: Int64?
        /// The cluster of its host; earlier releases leave it out.
        var source: BackupSource?
    }

    enum Decision: Equatable {
        /// Write this claim, and work until the next decision.
        case work(Claim)
        /// Another host renews the claim.
        case standBy
        /// There is no claim, and followers' hosts get a moment to make the first.
        case unclaimed
        /// Nothing shows that the claim's host is alive, but it is too early to take over.
        case overdue(host: String)
    }

    private let host: String
    private var seen: Claim?
    private var lastChange: Duration
    private var isWorking = false
    private var lastDecision: Duration?
    /// When another host is known to have renewed the claim.
    private var lastRenewal: Duration?
    /// A claim that this host was not allowed to replace.
    private var fixed: Claim?

    static let renewal: Duration = .seconds(30)
    /// How often a host that does not work reads the claim.
    static let poll: Duration = .seconds(5)
    private static let overdueAfter: Duration = .seconds(45)
    /// The host of a follower takes over first, so that backups burden no leader.
    private static let patience: (follower: Duration, other: Duration) = (.seconds(100), .seconds(160))

    init(host: String, at now: Duration) {
        self.host = host
        lastChange = now
    }

    /// Asked after each ``renewal`` interval while this host works, and after each ``poll`` interval otherwise.
    /// - Parameters:
    ///   - claim: what stands there now.
    ///   - time: seconds of the Unix epoch.
    mutating func decide(_ claim: Claim?, isBesideFollower: Bool, at now: Duration, time: Int64) -> Decision {
        // A claim that cannot be renewed proves nothing of its host, so every host works.
        let isOwn = claim?.host == host || claim != nil && claim == fixed
        defer { lastDecision = now }
        if claim != seen, !isOwn {
            if let lastDecision, now - lastDecision < Self.overdueAfter {
                lastRenewal = now
            } else {
                // A time in the future proves as little as an old one.
                lastRenewal = claim?.time.map { now - .seconds(($0 - time).magnitude) }
            }
            seen = claim
            lastChange = now
            // Somebody else was faster, or has taken over while this host was cut off.
            if claim != nil { isWorking = false }
        }
        let patience = isBesideFollower ? Self.patience.follower : Self.patience.other
        // Where nobody has ever worked, followers' hosts begin at once.
        let wait = claim != nil ? patience : isBesideFollower ? .zero : Self.poll
        guard isOwn || isWorking && claim == nil || now - lastChange >= wait else {
            guard let claim else { return .unclaimed }
            return lastRenewal.map { now - $0 < Self.overdueAfter } == true ? .standBy : .overdue(host: claim.host)
        }
        isWorking = true
        let next = Claim(host: host, count: (claim?.count ?? 0) &+ 1, time: time)
        seen = next
        return .work(next)
    }

    /// The storage forbids overwriting this claim.
    mutating func couldNotReplace(_ claim: Claim?) { fixed = claim }
}
