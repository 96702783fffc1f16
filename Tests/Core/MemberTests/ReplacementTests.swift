import Records
import Testing

@testable import Member

@Suite struct ReplacementTests {
    private static let urls = ["http://c:2380"]
    private let record = ReplacementRecord(
        cluster: 9, old: MemberRecord(id: 3, name: "c", peerURLs: urls),
        others: [MemberRecord(id: 1, name: "a", peerURLs: ["http://a:2380"], clientURLs: ["http://a:2379"])])

    @Test func onlyAStandbyIsSucceededByOne() {
        let id = MemberIdentity.standbyID(random: 3)
        let roles = [(id, true), (id, false), (3, true)].map { id, isLearner in
            let record = ReplacementRecord(cluster: 9, old: MemberRecord(id: id, isLearner: isLearner), others: [])
            return MemberIdentity.isStandbyID(record.seatRequest(.damagedLog, random: id + 1).new)
        }
        #expect(roles == [true, false, false])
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
