import Host
import MVCC
import Raft
import Testing

@testable import Member

@Suite struct CorruptionCheckerTests {
    /// The checker of member 1, which is at revision 12 and has compacted at 5 and 9.
    private final class Leader {
        var checker: CorruptionChecker
        var copiedFrom: MemberID?
        private let members: [MemberID]
        private var number: UInt64 = 0

        init(members: MemberID = 3, scans: Bool = false, alarmsAgainstEtcd: Bool = false) {
            var settings = CorruptionChecker.Settings()
            if scans { settings.scanInterval = .seconds(10) } else { settings.compactionInterval = .seconds(10) }
            settings.alarmsAgainstEtcd = alarmsAgainstEtcd
            checker = CorruptionChecker(member: 1, settings)
            self.members = Array(1...members)
            #expect(query(at: 0) == nil)
        }

        func query(at seconds: Int64) -> DigestQuery? {
            let stored: [KeyValueHash] = [
                KeyValueHash(hash: 50, compactRevision: 2, revision: 5), KeyValueHash(hash: 90, compactRevision: 5, revision: 9),
            ]
            number += 1
            return checker.query(
                number: number, members: members, revision: 12, storedHashes: stored, copiedFrom: copiedFrom,
                now: Instant(nanoseconds: 0) + .seconds(seconds))
        }

        /// One response for each queried member.
        @discardableResult
        func respond(to query: DigestQuery?, _ responses: [DigestResponse]) throws -> DataComparison? {
            let query: DigestQuery = try #require(query)
            try #require(query.members.count == responses.count)
            let results: [DataComparison?] = zip(query.members, responses).map {
                checker.record($1, from: $0, round: query.round, now: Instant(nanoseconds: 0) + .seconds(3600))
            }
            #expect(results.dropLast().allSatisfy { $0 == nil })
            return results.last ?? nil
        }

        var verdicts: [DataDifference.Verdict] { checker.differences.map(\.verdict) }
    }

    private let silent: DigestResponse = .unreachable(reason: "refused")
    private let compacted: DigestResponse = .digest(DataDigest(keys: nil))

    private func hash(
        _ value: UInt32, compacted: Int64 = 5, at revision: Int64 = 9, isQuorate: Bool = true, copiedFrom: MemberID? = nil
    ) -> DigestResponse {
        var digest = DataDigest(keys: KeyValueHash(hash: value, compactRevision: compacted, revision: revision))
        (digest.isQuorate, digest.copiedFrom) = (isQuorate, copiedFrom)
        return .digest(digest)
    }

    @Test func theDataIsScannedEverySixHoursDespiteElections() {
        var settings = CorruptionChecker.Settings()
        settings.compactionInterval = .seconds(60)
        var checker = CorruptionChecker(member: 1, settings)
        var hours: [Int64] = []
        for minute in Int64(0)..<20 * 60 {
            if minute % 50 == 0 { checker.suspend() }
            let query = checker.query(
                number: 1, members: [1, 2, 3], revision: 12, storedHashes: [], copiedFrom: nil,
                now: Instant(nanoseconds: 0) + .seconds(60 * minute))
            if query?.members == [1, 2, 3], query?.isDeferrable == true { hours.append(minute / 60) }
        }
        #expect(hours == [6, 12, 18])
    }

    @Test func compactionsAreComparedFromTheNewestUntilAllMembersHaveOne() throws {
        let leader = Leader()
        #expect(leader.checker.nextWake == Instant(nanoseconds: 0) + .seconds(10))
        let first = leader.query(at: 10)
        #expect(first?.revision == 9 && first?.members == [2, 3])
        #expect(leader.query(at: 11) == nil, "one round at a time")
        // One has not finished that compaction, and another cannot be reached.
        #expect(try leader.respond(to: first, [hash(1, compacted: 9), silent]) == .skipped(revision: 9, [2, 3]))
        let second = leader.query(at: 11)
        #expect(second?.revision == 5)
        #expect(try leader.respond(to: first, [hash(7), hash(7)]) == nil, "responses to an earlier round")
        let older: [DigestResponse] = [hash(50, compacted: 2, at: 5), hash(50, compacted: 2, at: 5, isQuorate: false)]
        #expect(try leader.respond(to: second, older) == .same(revision: 5, compactRevision: 2))
        // A revision at which all agreed is not compared again.
        #expect(try leader.respond(to: leader.query(at: 20), [.behind, compacted]) == .skipped(revision: 9, [2, 3]))
        #expect(leader.query(at: 21) == nil)
    }

    @Test(
        arguments: [
            // The others' hashes and whether they are Quorate, the members that differ, and the verdict.
            ([(90, true), (7, true)], [3], .alarm), ([(90, true), (7, false)], [3], .onlyReported),
            ([(7, true), (7, true)], [1], .alarm), ([(7, false), (7, false)], [1], .alarm),
            ([(7, true), (8, true)], [2, 3], .undecided),
        ] as [([(UInt32, Bool)], [UInt64], DataDifference.Verdict)])
    func whoIsAccused(others: [(UInt32, Bool)], found: [UInt64], verdict: DataDifference.Verdict) throws {
        let leader = Leader()
        let result = try leader.respond(to: leader.query(at: 10), others.map { hash($0.0, isQuorate: $0.1) })
        let differences: [DataDifference] = leader.checker.differences
        #expect(differences.map(\.member) == found && result == .different(differences))
        #expect(differences.allSatisfy { $0.verdict == verdict && $0.revision == 9 && $0.compactRevision == 5 })
        // The revision is compared again, and the difference is forgotten when it is gone.
        #expect(leader.query(at: 11) == nil)
        try leader.respond(to: leader.query(at: 20), [hash(90), hash(90)])
        #expect(leader.verdicts.isEmpty)
    }

    @Test func etcdIsAccusedOnlyWhereThatIsAllowed() throws {
        let leader = Leader(alarmsAgainstEtcd: true)
        try leader.respond(to: leader.query(at: 10), [hash(90), hash(7, isQuorate: false)])
        #expect(leader.verdicts == [.alarm])
    }

    @Test func twoOfFiveAreNoMajorityWhereTheOthersAreSilent() throws {
        let leader = Leader(members: 5)
        try leader.respond(to: leader.query(at: 10), [hash(90), hash(7), silent, silent])
        #expect(leader.verdicts == [.undecided])
    }

    @Test(arguments: ["follower", "etcd", "leader"]) func theLeaderRaisesNoAlarmOnTheWordOfACopy(copy: String) throws {
        let leader = Leader()
        if copy == "etcd" { leader.checker.sentPageFile(to: 2) }
        if copy == "leader" { leader.copiedFrom = 2 }
        let second = hash(90, isQuorate: copy != "etcd", copiedFrom: copy == "follower" ? 1 : nil)
        try leader.respond(to: leader.query(at: 10), [second, hash(7)])
        #expect(leader.verdicts == [.undecided])
    }

    @Test func hashesOfAnotherRevisionAreNotCompared() throws {
        let leader = Leader()
        #expect(try leader.respond(to: leader.query(at: 10), [hash(7, at: 11), hash(90)]) == .skipped(revision: 9, [2]))
    }

    @Test func aScanQueriesItsOwnHashToo() throws {
        let leader = Leader(scans: true)
        let same = hash(120, compacted: 9, at: 12)
        #expect(try leader.respond(to: leader.query(at: 10), [same, same, same]) == .same(revision: 12, compactRevision: 9))
        // The revision was compacted meanwhile, or has no keys: there is nothing to compare.
        #expect(try leader.respond(to: leader.query(at: 20), [compacted, same, same]) == nil)
        let empty = DataDigest(keys: KeyValueHash(hash: 1, compactRevision: 9, revision: 12, coversObsolete: true))
        #expect(try leader.respond(to: leader.query(at: 30), [.digest(empty), same, same]) == nil)
    }

    @Test func aFormerLeaderForgetsItsRound() throws {
        let leader = Leader()
        let query = leader.query(at: 10)
        leader.checker.suspend()
        #expect(try leader.respond(to: query, [hash(7), hash(7)]) == nil)
        #expect(leader.checker.nextWake == nil)
    }

    @Test func anOnlyMemberQueriesNobody() { #expect(Leader(members: 1).query(at: 10) == nil) }
}
