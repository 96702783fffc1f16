/// Whether this host makes the backups that several hosts could make, where all of them write to one place. The one that works renews a claim
/// there; when that stays as it was, another one takes over. A value that is told the time by a clock which never jumps: hosts' clocks are not compared.
///
/// Two may work for a moment. That costs room and loses nothing: files of changes may overlap, and full backups have names of their own.
struct BackupDuty: Equatable {
    /// What stands in the place.
    struct Claim: Equatable {
        var host: String
        /// Goes up with each renewal.
        var count: Int64
    }

    enum Decision: Equatable {
        /// Write this claim, and work until the next decision.
        case work(Claim)
        case standBy
    }

    private let host: String
    private var seen: Claim?
    private var lastChange: Duration
    private var isWorking = false

    static let renewal: Duration = .seconds(30)
    /// The host of a follower takes over first, so that backups burden no leader.
    private static let patience: (follower: Duration, other: Duration) = (.seconds(100), .seconds(160))

    init(host: String, at now: Duration) {
        self.host = host
        lastChange = now
    }

    /// Asked after each renewal interval.
    /// - Parameter claim: what stands there now.
    mutating func decide(_ claim: Claim?, isBesideFollower: Bool, at now: Duration) -> Decision {
        let isOwn = claim?.host == host
        if claim != seen, !isOwn {
            seen = claim
            lastChange = now
            // Somebody else was faster, or has taken over while this host was cut off.
            if claim != nil { isWorking = false }
        }
        let patience = isBesideFollower ? Self.patience.follower : Self.patience.other
        // Where nobody has ever worked, followers' hosts begin at once.
        let isFree = isOwn || claim == nil && isBesideFollower || now - lastChange >= patience
        guard isWorking && (isOwn || claim == nil) || isFree else { return .standBy }
        isWorking = true
        let next = Claim(host: host, count: (claim?.count ?? 0) &+ 1)
        seen = next
        return .work(next)
    }
}
