import Host
import Raft

/// Repeats rounds of key hashes for a ``StoreRepair``, until all members that respond can be compared.
///
/// A corrupt member's revision may be arbitrarily far ahead, so the revision is lowered while any member is behind it.
struct DataSurvey {
    private static let pause = Instant.Span.milliseconds(100)
    /// Compactions and writes reach the members at different moments.
    private static let attemptLimit: Int = 30
    /// Hashes at each member's newest revision may differ only because of writes.
    private static let attemptLimitAtNewest: Int = 5

    private var round: DigestRound?
    private var attempts: Int = 0
    private var due: Instant
    /// How far the queried revision lies behind the newest.
    private var distance: Int64 = 0

    init(now: Instant) { due = now }

    var nextWake: Instant? { round == nil ? due : nil }

    mutating func query(number: UInt64, members: [MemberID], newest: Int64, compacted: Int64, now: Instant) -> DigestQuery? {
        guard round == nil, due <= now else { return nil }
        attempts += 1
        // At the compact revision members return the hash that the compaction stored, which cannot be compared with a computed one.
        let revision: Int64 = newest - distance > compacted ? max(newest - distance, 1) : 0
        round = DigestRound(number: number, index: nil, revision: revision, members: members, now: now)
        return round?.query(now: now)
    }

    /// Returns the hashes once the survey is over.
    mutating func record(
        _ response: DigestResponse, from other: MemberID, round number: UInt64, member: MemberID, now: Instant
    ) -> KeyHashes? {
        guard round?.record(response, from: other, round: number, now: now) == true, let complete = round, complete.isComplete
        else { return nil }
        round = nil
        due = now + Self.pause
        let found: KeyHashes = complete.keyHashes(comparableWith: member)
        let isBehind: Bool = complete.responses.values.contains(.behind)
        if isBehind { distance = max(1, distance * 2) }
        let isSettled: Bool = complete.revision != 0 || found.areEqual || attempts >= Self.attemptLimitAtNewest
        let isClear: Bool = found.hashes[member] != nil && found.hashes.count == complete.digests.count && !isBehind && isSettled
        return isClear || attempts >= Self.attemptLimit ? found : nil
    }
}
