import Host
import MVCC
import Raft

/// Collects one ``DigestResponse`` from each member: at a checkpoint, or only the key hashes at a revision.
struct DigestRound {
    /// How long a member that has not applied the checkpoint's entry yet is queried again.
    private static let lagLimit = Instant.Span.seconds(2)

    private let number: UInt64
    private let index: LogIndex?
    let revision: Int64
    let members: [MemberID]
    private let memberCount: Int
    private let isDeferrable: Bool
    private(set) var responses: [MemberID: DigestResponse] = [:]
    private var toQuery: [MemberID]
    private var due: Instant
    private var pause = Instant.Span.milliseconds(10)
    private let lagDeadline: Instant

    /// - Parameter memberCount: of the cluster, if it has more members than are queried.
    init(
        number: UInt64, index: LogIndex?, revision: Int64, members: [MemberID], memberCount: Int? = nil,
        isDeferrable: Bool = false, now: Instant
    ) {
        self.isDeferrable = isDeferrable
        self.number = number
        self.index = index
        self.revision = revision
        self.members = members
        self.memberCount = memberCount ?? members.count
        toQuery = members
        due = now
        // A revision may come from corrupt data, and then no other member reaches it. A check can afford to find that out.
        lagDeadline = index == nil && !isDeferrable ? now : now + Self.lagLimit
    }

    var isComplete: Bool { responses.count == members.count }
    var nextWake: Instant? { toQuery.isEmpty ? nil : due }

    mutating func query(now: Instant) -> DigestQuery? {
        guard !toQuery.isEmpty, due <= now else { return nil }
        defer { toQuery = [] }
        return DigestQuery(round: number, index: index, revision: revision, members: toQuery, isDeferrable: isDeferrable)
    }

    /// False if the response belongs to another round.
    @discardableResult
    mutating func record(_ response: DigestResponse, from member: MemberID, round: UInt64, now: Instant) -> Bool {
        guard round == number, members.contains(member) else { return false }
        toQuery.removeAll { $0 == member }
        guard response == .behind, now < lagDeadline else {
            responses[member] = response
            return true
        }
        if toQuery.isEmpty {
            due = now + pause
            pause = Instant.Span(nanoseconds: pause.nanoseconds * 2)
        }
        toQuery.append(member)
        return true
    }

    var digests: [MemberID: DataDigest] {
        responses.compactMapValues { if case .digest(let digest) = $0 { digest } else { nil } }
    }

    /// - Parameter agree: nil counts as no agreement.
    func vote(by agree: (DataDigest, DataDigest) -> Bool? = { $0.matches($1) }) -> DataVote {
        vote(among: digests, agree)
    }

    /// The members from which a damaged one may copy: a majority that agrees on keys, leases and users, which etcd cannot confirm.
    var repairSources: [MemberID] { vote(among: digests.filter { $0.value.checkpoint != nil }) { $0.matches($1) }.majority }

    /// Every member has responded and all digests can be compared, so another round would find the same.
    var isConclusive: Bool {
        let all = digests.values
        return all.count == members.count && all.allSatisfy { one in all.allSatisfy { one.matches($0) != nil } }
    }

    /// Empty if the hash of `member` is missing, or may differ between members with the same data.
    func keyHashes(comparableWith member: MemberID) -> KeyHashes {
        guard let own = digests[member]?.keys, !own.coversObsolete else { return KeyHashes(hashes: [:], majority: nil) }
        let hashes: [MemberID: UInt32] = digests.compactMapValues(\.keys).filter {
            // Before 3.6, etcd does not report which revision its newest is.
            $0.value.compactRevision == own.compactRevision && (revision == 0 || $0.value.revision == own.revision)
        }.mapValues(\.hash)
        let vote = DataVote(memberCount: memberCount, hashes: hashes, sources: digests.compactMapValues(\.copiedFrom))
        return KeyHashes(hashes: hashes, majority: vote.majority.first.flatMap { hashes[$0] })
    }

    private func vote(among digests: [MemberID: DataDigest], _ agree: (DataDigest, DataDigest) -> Bool?) -> DataVote {
        DataVote(memberCount: memberCount, responded: Array(digests.keys), sources: digests.compactMapValues(\.copiedFrom)) {
            guard let first = digests[$0], let second = digests[$1] else { return false }
            return agree(first, second) ?? false
        }
    }
}

/// Key hashes that can all be compared with each other.
struct KeyHashes {
    let hashes: [MemberID: UInt32]
    /// The hash that a majority of all members has.
    let majority: UInt32?

    var areEqual: Bool { Set(hashes.values).count == 1 }
    func isInMajority(_ member: MemberID) -> Bool { majority != nil && hashes[member] == majority }
}
