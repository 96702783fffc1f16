import Host
import MVCC
import Raft

/// The leader's periodic comparisons of all members' key hashes: of those that compactions have stored, which costs nothing, and
/// at its newest revision, on request or if the database is too large for compactions to hash it.
///
/// Source: `CompactHashCheck` and `PeriodicCheck` in `server/etcdserver/corrupt.go`. Without a majority etcd raises the alarm against
/// the whole cluster; this only reports it.
public struct CorruptionChecker: Sendable {
    public struct Settings: Sendable {
        /// Between two comparisons of stored hashes; nil for none (`--compact-hash-check-time`).
        public var compactionInterval: Instant.Span?
        /// Between two comparisons of all key-values; nil for none (`--corrupt-check-time`).
        public var scanInterval: Instant.Span?
        /// With more bytes in use, a compaction computes no hash, unless a member runs etcd.
        public var largestHashedDatabase: Int64 = 64 << 20
        /// Raise the alarm against members that are not Quorate too.
        public var alarmsAgainstEtcd = false
        /// Clients wait until the data has been compared after a start or a received snapshot (`InitialCorruptCheck`).
        public var verifiesAtStart = false
        /// `--auto-repair`
        public var repairsAutomatically = false

        public init() {}

        /// How long the members may go without a comparison: six hours with the default `compactionInterval`.
        fileprivate var fallbackScanInterval: Instant.Span? {
            compactionInterval.map { Instant.Span(nanoseconds: 360 * min($0, .seconds(60)).nanoseconds) }
        }
    }

    private let member: MemberID
    private let settings: Settings
    private var round: DigestRound?
    /// Stored hashes are compared from the newest to the oldest, until one can be compared on all members.
    private var queued: ArraySlice<KeyValueHash> = []
    private var compactionDue: Instant?
    private var scanDue: Instant?
    /// Outlasts this member's leadership, so that frequent elections do not prevent the scan.
    private var fallbackScanDue: Instant?
    /// All members agreed at this revision.
    private var checkedRevision: Int64 = 0
    /// Members that received this member's page file since all last agreed. etcd does not report that it holds a copy.
    private var copies: Set<MemberID> = []
    /// What the newest comparison found.
    private(set) var differences: [DataDifference] = []

    init(member: MemberID, _ settings: Settings) {
        self.member = member
        self.settings = settings
    }

    mutating func sentPageFile(to member: MemberID) { copies.insert(member) }

    /// To be called while this member does not lead.
    mutating func suspend() {
        round = nil
        queued = []
        compactionDue = nil
        scanDue = nil
        differences = []
    }

    var nextWake: Instant? { round == nil ? compactionDue.map { min($0, scanDue ?? $0) } ?? scanDue : round?.nextWake }

    /// Starts a round if one is due. To be called in every turn of a leader.
    ///
    /// - Parameters:
    ///   - members: including this one.
    ///   - copiedFrom: the source of this member's page file, if that is an unverified copy.
    mutating func query(
        number: UInt64, members: @autoclosure () -> [MemberID], revision: Int64, storedHashes: [KeyValueHash],
        copiedFrom: MemberID?, now: Instant
    ) -> DigestQuery? {
        if compactionDue == nil { compactionDue = settings.compactionInterval.map { now + $0 } }
        if scanDue == nil { scanDue = settings.scanInterval.map { now + $0 } }
        if fallbackScanDue == nil { fallbackScanDue = settings.fallbackScanInterval.map { now + $0 } }
        guard round == nil else { return round?.query(now: now) }
        if queued.isEmpty, let due = compactionDue, due <= now {
            compactionDue = settings.compactionInterval.map { now + $0 }
            let checked: Int64 = checkedRevision
            queued = storedHashes.filter { $0.revision > checked && !$0.coversObsolete }.sorted { $0.revision > $1.revision }[...]
            if let due = fallbackScanDue, due <= now { scanDue = now }
        }
        let stored: KeyValueHash? = queued.popFirst()
        if stored == nil {
            guard let due = scanDue, due <= now else { return nil }
            scanDue = settings.scanInterval.map { now + $0 }
            fallbackScanDue = nil
        }
        let members: [MemberID] = members()
        guard members.contains(member), members.count > 1 else {
            queued = []
            return nil
        }
        round = DigestRound(
            number: number, index: nil, revision: stored?.revision ?? revision, members: members, isDeferrable: true, now: now)
        if let stored {
            round?.record(.digest(DataDigest(keys: stored, copiedFrom: copiedFrom)), from: member, round: number, now: now)
        }
        return round?.query(now: now)
    }

    /// Returns the result once all members have responded, unless this member's own hash is unusable.
    mutating func record(_ response: DigestResponse, from other: MemberID, round number: UInt64, now: Instant) -> DataComparison?
    {
        var response: DigestResponse = response
        if case .digest(var digest) = response, !digest.isQuorate, copies.contains(other) {
            digest.copiedFrom = member
            response = .digest(digest)
        }
        guard round?.record(response, from: other, round: number, now: now) == true, let complete = round, complete.isComplete
        else { return nil }
        round = nil
        return compare(complete)
    }

    private mutating func compare(_ round: DigestRound) -> DataComparison? {
        let found: KeyHashes = round.keyHashes(comparableWith: member)
        guard found.hashes[member] != nil, let own = round.digests[member]?.keys else { return nil }
        let expected: UInt32 = found.majority ?? own.hash
        let differing: [DataDifference] = found.hashes.filter { $0.value != expected }.sorted { $0.key < $1.key }.map {
            let mayAlarm: Bool = settings.alarmsAgainstEtcd || round.digests[$0.key]?.isQuorate == true
            return DataDifference(
                member: $0.key, verdict: found.majority == nil ? .undecided : mayAlarm ? .alarm : .onlyReported,
                revision: own.revision, compactRevision: own.compactRevision, hash: $0.value, expected: expected)
        }
        let skipped: [MemberID] = round.members.filter { found.hashes[$0] == nil }
        if differing.isEmpty, !skipped.isEmpty { return .skipped(revision: own.revision, skipped) }
        fallbackScanDue = nil
        queued = []
        differences = differing
        guard differing.isEmpty else { return .different(differing) }
        checkedRevision = max(checkedRevision, own.revision)
        copies = []
        return .same(revision: own.revision, compactRevision: own.compactRevision)
    }
}
