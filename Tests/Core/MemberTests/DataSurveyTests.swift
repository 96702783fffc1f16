import Host
import MVCC
import Raft
import Testing

@testable import Member

@Suite struct DataSurveyTests {
    /// Runs the survey of member 1 of three, which is at revision 100. Returns the queried revisions and the result.
    private func survey(compacted: Int64, _ respond: (MemberID, Int64) -> DigestResponse) throws -> ([Int64], KeyHashes) {
        var survey = DataSurvey(now: Instant(nanoseconds: 0))
        var revisions: [Int64] = []
        while true {
            let now: Instant = try #require(survey.nextWake)
            let next = survey.query(
                number: UInt64(revisions.count), members: [1, 2, 3], newest: 100, compacted: compacted, now: now)
            let query: DigestQuery = try #require(next)
            revisions.append(query.revision)
            try #require(revisions.count <= 30)
            for member in query.members {
                let found = survey.record(respond(member, query.revision), from: member, round: query.round, member: 1, now: now)
                if let found { return (revisions, found) }
            }
        }
    }

    private func hash(_ value: UInt32, at revision: Int64, compacted: Int64) -> DigestResponse {
        .digest(DataDigest(keys: KeyValueHash(hash: value, compactRevision: compacted, revision: revision)))
    }

    @Test func theRevisionIsLoweredUntilTheOthersHaveIt() throws {
        let (revisions, found) = try survey(compacted: 3) { member, revision in
            member != 1 && revision > 95 ? .behind : hash(member == 1 ? 7 : 8, at: revision, compacted: 3)
        }
        #expect(revisions == [100, 99, 98, 96, 92] && found.majority == 8 && !found.isInMajority(1))
    }

    /// etcd 3.5 does not report the revision of its hash.
    @Test(arguments: [false, true]) func afterACompactionAtTheNewestRevisionEachMemberHashesItsNewest(differs: Bool) throws {
        let (revisions, found) = try survey(compacted: 100) { member, _ in
            member == 1 ? hash(differs ? 7 : 8, at: 100, compacted: 100) : hash(8, at: 0, compacted: 100)
        }
        #expect(revisions == (differs ? [0, 0, 0, 0, 0] : [0]) && found.majority == 8 && found.isInMajority(1) != differs)
    }

    @Test func membersAtAnotherCompactRevisionMakeNoMajority() throws {
        let (revisions, found) = try survey(compacted: 3) { hash($0 == 1 ? 7 : 8, at: $1, compacted: $0 == 1 ? 3 : 4) }
        #expect(revisions.count == 30 && found.majority == nil)
    }
}
