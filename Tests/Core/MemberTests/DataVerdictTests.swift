import Host
import MVCC
import Raft
import Testing

@testable import Member

@Suite struct DataVerdictTests {
    private static let start = Instant(nanoseconds: 0)

    /// One word for each member, from member 1 on. A letter stands for the keys and a digit after it for leases and users. `<N` marks a copy
    /// from member N, `e` before it all a member of etcd, `-` a member that is down, and `?` one that has not responded yet.
    private func round(_ words: String) -> DigestRound {
        let words = words.split(separator: " ").map { Array($0.utf8) }
        var round = DigestRound(
            number: 1, index: 9, revision: 5, members: (1...words.count).map { MemberID($0) }, memberCount: words.count,
            now: Self.start)
        for (position, word) in words.enumerated() where word != [UInt8(ascii: "?")] {
            round.record(response(word), from: MemberID(position + 1), round: 1, now: Self.start)
        }
        return round
    }

    private func response(_ word: [UInt8]) -> DigestResponse {
        guard word[0] != UInt8(ascii: "-") else { return .unreachable(reason: "down") }
        let isEtcd = word[0] == UInt8(ascii: "e")
        let hash = UInt32(word[isEtcd ? 1 : 0])
        var digest = DataDigest(keys: KeyValueHash(hash: hash, compactRevision: 2, revision: 5))
        guard !isEtcd else { return .digest(digest) }
        digest.history = hash
        digest.checkpoint = StateCheckpoint(index: 9, revision: 5)
        if word.count == 2 { digest.checkpoint?.state = UInt64(word[1]) }
        if word.count == 3 { digest.copiedFrom = MemberID(word[2] - UInt8(ascii: "0")) }
        return .digest(digest)
    }

    static let cases: [(String, DataVerdict?)] = [
        ("A A A", .verified), ("A A B", .verified), ("A A -", .verified), ("A A ?", .verified), ("A eA -", .verified),
        ("B A A", .damaged(isRepairable: true)), ("A1 A A", .damaged(isRepairable: true)),
        ("B A A A ?", .damaged(isRepairable: true)), ("B eA eA", .damaged(isRepairable: false)),
        ("B A eA", .damaged(isRepairable: false)), ("A B C", .noMajority), ("A A B B", .noMajority),
        // One against one.
        ("A B -", .disputed), ("A B", .disputed), ("A B ?", nil), ("A - -", .unconfirmed), ("A A B - -", .unconfirmed),
        ("A B B - -", .disputed),
        // A copy counts together with its source.
        ("A<2 A B", .disputed), ("B A A<2", .disputed), ("A A<1 B", .disputed), ("A<2 A -", .unconfirmed), ("A<2 A ?", nil),
        ("A<2 A A", .verified), ("A<2 - A", .verified), ("A<2 A", .verified), ("A<2 A A<2", .verified), ("A<2 -", .unconfirmed),
        ("A<2 A A<1 B B", .damaged(isRepairable: true)), ("B<2 A A", .damaged(isRepairable: true)), ("A<2 A<1 B", .disputed),
        // Only leases or users differ, on every member.
        ("A1 A2 A3", .verified), ("A1 A2 -", .disputed),
    ]

    @Test(arguments: cases.indices) func verdictOnTheFirstMember(number: Int) {
        let (words, expected) = Self.cases[number]
        #expect(round(words).verdict(on: 1) == expected, "\(words)")
    }

    @Test func hashesOfDifferentCompactionsAreNotCompared() {
        func digest(_ hash: UInt32, compacted: Int64, isEmpty: Bool = false) -> DataDigest {
            DataDigest(keys: KeyValueHash(hash: hash, compactRevision: compacted, revision: 9, coversObsolete: isEmpty))
        }
        #expect(digest(1, compacted: 3).matches(digest(2, compacted: 3)) == false)
        #expect(digest(1, compacted: 3).matches(digest(2, compacted: 4)) == nil)
        #expect(digest(1, compacted: 3, isEmpty: true).matches(digest(2, compacted: 3)) == nil)
        #expect(digest(1, compacted: 3).matches(DataDigest(keys: nil)) == nil)
    }

    @Test func saltsAndMinimumTTLsMayDiffer() {
        let own = StateCheckpoint(index: 9, revision: 5)
        for part in [\StateCheckpoint.passwords, \.leaseTTLs] {
            var other = own
            other[keyPath: part].digest = 1
            #expect(!own.matches(other))
            other[keyPath: part].basis = 1
            #expect(own.matches(other))
        }
    }
}
