import Records
import Testing

@testable import Member

@Suite struct ReplacementTests {
    private static let urls = ["http://c:2380"]
    private let record = ReplacementRecord(
        cluster: 9, old: MemberRecord(id: 3, name: "c", peerURLs: urls),
        others: [MemberRecord(id: 1, name: "a", peerURLs: ["http://a:2380"], clientURLs: ["http://a:2379"])])

    @Test func theNextStepFollowsFromTheMemberList() {
        func step(_ more: MemberRecord...) -> ReplacementStep {
            ReplacementStep(record, members: [MemberRecord(id: 1, name: "a", peerURLs: ["http://a:2380"])] + more)
        }
        #expect(step(MemberRecord(id: 3, name: "c", peerURLs: Self.urls)) == .remove(3))
        #expect(step() == .addLearner)
        #expect(step(MemberRecord(id: 4, peerURLs: Self.urls, isLearner: true)) == .done(4))
        for other in [
            MemberRecord(id: 4, peerURLs: Self.urls), MemberRecord(id: 4, name: "c", peerURLs: Self.urls, isLearner: true),
        ] {
            #expect(step(other) == .conflict(other))
        }
    }

    @Test func onlyAWholeRecordIsRead() {
        var finished = record
        finished.newID = .max
        #expect(
            ReplacementRecord(decodingJSON: record.json) == record && ReplacementRecord(decodingJSON: finished.json) == finished)
        #expect(ReplacementRecord(decodingJSON: record.json.dropLast()) == nil)
        #expect(ReplacementRecord(decodingJSON: Array("{}".utf8)) == nil)
    }
}
