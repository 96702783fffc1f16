import Host
import Raft
import Records

/// Whether all members claim the lock keys that they find, as `Candidate` requires. etcd and release 0.7.0 do not.
///
/// Every start of a member publishes through the log whether it does, so the result also holds for members that are down or out of reach.
/// Members whose last start this process has not applied are queried for their release.
struct LockClaims {
    private static let queryPause: Instant.Span = .seconds(1)

    /// The same number for as long as all members have claimed without interruption; nil otherwise.
    private(set) var era: UInt64?
    private var lastEra: UInt64 = 0
    private var claims: [MemberID: Bool] = [:]
    private var nextQuery = Instant(nanoseconds: 0)

    mutating func published(by member: MemberID, claims: Bool) {
        self.claims[member] = claims
        if !claims { era = nil }
    }

    /// A response may be older than a publication.
    mutating func heard(_ responses: [MemberID: PeerVersions]) {
        for (member, versions) in responses where claims[member] == nil { claims[member] = versions.claimsLockKeys }
    }

    /// This member has skipped entries.
    mutating func forget() {
        claims = [:]
        era = nil
    }

    /// Begins an era if it can. Returns whether to query the members.
    ///
    /// - Parameter others: all members but this one.
    mutating func review(_ others: [MemberRecord], isConnected: (MemberID) -> Bool, mayQuery: Bool, now: Instant) -> Bool {
        // A member without a name has never started.
        let started: [MemberID] = others.filter { !$0.name.isEmpty }.map(\.id)
        if started.allSatisfy({ claims[$0] == true }) {
            lastEra += 1
            era = lastEra
        }
        guard mayQuery, now >= nextQuery, started.contains(where: { claims[$0] == nil && isConnected($0) }) else { return false }
        nextQuery = now + Self.queryPause
        return true
    }
}
