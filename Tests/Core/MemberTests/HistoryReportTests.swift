import Records
import Testing

@testable import Member

@Suite struct HistoryReportTests {
    private func members(voters: [UInt64], learners: [UInt64] = [], haveStarted: Bool = true) -> [MemberRecord] {
        (voters + learners).map {
            MemberRecord(
                id: $0, name: "m\($0)", peerURLs: ["http://m\($0):2380"], clientURLs: haveStarted ? ["http://m\($0):2379"] : [],
                isLearner: learners.contains($0))
        }
    }

    private func leader(_ id: UInt64, _ members: [MemberRecord], removed: [UInt64] = []) -> HistoryReport {
        var report = HistoryReport(member: id, members: members, removed: removed)
        report.leader = id
        report.term = 3
        return report
    }

    @Test(arguments: [false, true])
    func etcdsListCountsOnlyOnceItComesFromTheLog(haveStarted: Bool) {
        let own = leader(1, members(voters: [1], learners: [2]))
        let listed = HistoryReport(member: 2, members: members(voters: [1, 2], haveStarted: haveStarted))
        #expect(own.mayConflict(with: listed) == haveStarted)
    }

    @Test func aMemberThatEtcdDoesNotListMayHaveBeenRemoved() {
        let lagging = HistoryReport(member: 4, members: members(voters: [1, 2, 3], learners: [4]), removed: [])
        #expect(!lagging.mayConflict(with: HistoryReport(member: 1, members: members(voters: [1], learners: [4]))))
        #expect(lagging.mayConflict(with: HistoryReport(member: 1, members: members(voters: [1]))))
    }

    @Test func aFirstMemberThatListsOnlyItselfMayBeReplayingItsLog() {
        let own = leader(2, members(voters: [1, 2, 3]))
        let listed = HistoryReport(member: 1, members: members(voters: [1]))
        let comparison = HistoryComparison(before: own, other: listed, after: own)
        #expect(comparison.finding(after: .suspect, lasting: .seconds(5)) == .suspect)
        #expect(comparison.finding(after: .suspect, lasting: .seconds(15)) == .forked(Fork(own, listed)))
    }

    @Test func theKindOfAForkFollowsFromBothSidesChanges() {
        let alone = leader(1, members(voters: [1]))
        let cluster = leader(2, members(voters: [1, 2, 3]))
        #expect(Fork(alone, cluster).kind == .behind && Fork(cluster, alone).kind == .ahead)
        let learner = HistoryReport(member: 2, members: members(voters: [1], learners: [2]), removed: [])
        #expect(Fork(alone, learner).kind == .behindLearner)
        var moved = alone
        moved.members[0].peerURLs = ["http://elsewhere:2380"]
        for changed in [moved, leader(1, members(voters: [1]), removed: [9]), leader(1, members(voters: [1], learners: [9]))] {
            #expect(Fork(changed, cluster).kind == .conflict && Fork(cluster, changed).kind == .conflict)
        }
    }

    @Test func aReportSurvivesItsEncodingAndARequestFitsThePeerPort() {
        var report = leader(2, members(voters: [1, 2], learners: [3]), removed: Array(1 << 60..<1 << 60 + 5_000))
        report.isConfirmed = true
        report.hasPendingChange = false
        #expect(HistoryReport(decodingJSON: report.json) == report)
        #expect(report.requestBody.count < 32 << 10)
        #expect(HistoryReport(decodingJSON: Array(report.json.dropLast())) == nil)
    }
}
