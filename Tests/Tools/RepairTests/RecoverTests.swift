import Bytes
import Testing

@testable import CommandLine
@testable import Repair

@Suite struct RecoverTests {
    private func directory(_ member: UInt64, term: UInt64, index: UInt64, revision: Int64 = 1, cluster: UInt64 = 9) throws
        -> LeftDirectory
    {
        let text = """
            {"cluster":"\(cluster)","member":"\(member)","name":"m\(member)","lastTerm":\(term),"lastIndex":\(index),"revision":\(revision),
            "voters":[{"id":"1","name":"m1"},{"id":"2","name":"m2"},{"id":"3","name":"m3"}],"refusals":[]}
            """
        return try LeftDirectory(JSON(parsing: text), file: "\(member).json")
    }

    @Test func theTermOfTheLastEntryCountsMoreThanItsIndexAndTheRevisionNothing() throws {
        let all = [
            try directory(1, term: 3, index: 900, revision: 800), try directory(2, term: 4, index: 500, revision: 400),
            try directory(3, term: 4, index: 501, revision: 399),
        ]
        for order in [[0, 1, 2], [2, 1, 0], [1, 0, 2]] {
            #expect(try DirectoryComparison(order.map { all[$0] }).directories.map(\.member) == [3, 2, 1])
        }
    }

    @Test func whatMayBeGoneIsSaid() throws {
        let one = try directory(1, term: 3, index: 9)
        #expect(
            try DirectoryComparison([one]).text.hasSuffix(
                "Writes stored only on the lost members are gone, even if acknowledged: m2, m3.")
        )
        let two = try DirectoryComparison([one, try directory(2, term: 3, index: 9)]).text
        #expect(two.contains("The newest is m1, tied with m2."))
        #expect(two.hasSuffix("Nothing that was acknowledged is lost: 2 of 3 members were compared."))
    }

    @Test func noLossIsPromisedOnlyIfEveryQuorumIsCovered() throws {
        func promises(_ all: LeftDirectory...) throws -> Bool { try DirectoryComparison(all).text.contains("Nothing that was") }
        var (newest, other) = (try directory(1, term: 3, index: 9), try directory(2, term: 3, index: 8))
        newest.pendingVoters = [[1, 2, 3, 4]]
        #expect(try promises(newest, other))
        newest.pendingVoters = [[1, 2, 3, 4], [1, 2, 3, 4, 5]]
        #expect(try !promises(LeftDirectory(newest.json, file: ""), other))
        newest.pendingVoters = []
        other.refusals = ["the log has lost its end"]
        #expect(try !promises(newest, other))
    }

    @Test func noDirectoryIsRecommendedOnWhichNoMemberStarts() throws {
        var damaged = try directory(2, term: 3, index: 99)
        damaged.refusals = ["damaged"]
        let text = try DirectoryComparison([damaged, try directory(1, term: 3, index: 9)]).text
        #expect(text.contains("The newest that can be started is m1.") && text.hasSuffix("even if acknowledged: m2, m3."))
        #expect(try DirectoryComparison([damaged]).text.contains("db --skip-hash-check"))
    }

    @Test func whatCannotBeComparedIsRefused() throws {
        let one = try directory(1, term: 3, index: 9)
        #expect(throws: CommandFailure("1.json is from cluster 9, but 2.json from 8")) {
            try DirectoryComparison([one, try directory(2, term: 1, index: 1, cluster: 8)])
        }
        #expect(throws: CommandFailure("1.json and 1.json are from the same member, m1")) { try DirectoryComparison([one, one]) }
    }

    @Test func aDescriptionComesBackAsItWas() throws {
        let one = try directory(1, term: .max, index: 1 << 60)
        #expect(try LeftDirectory(one.json, file: one.file) == one)
    }
}
