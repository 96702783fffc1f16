import Simulation
import Testing

@testable import PageStore

@Suite struct LeafPackingTests {
    private let disk = FaultyDisk()

    private func file(valueSizes: [Int]) throws -> PageFile {
        let file = try PageFile.open(disk: disk, path: "/db")
        let transaction = try file.beginWrite()
        let bucket = try transaction.createBucketIfMissing([1])
        for (index, size) in valueSizes.enumerated() { try bucket.appendPut([UInt8(index)], [UInt8](repeating: 7, count: size)) }
        try transaction.commit()
        return file
    }

    private func leafPages(_ file: PageFile) throws -> Int {
        #expect(try file.beginRead().check().isSound)
        let bucket = try #require(try file.beginRead().statistics().first { $0.name == [[1]] })
        return bucket.leafPages + bucket.leafOverflowPages
    }

    /// Two such values need a second page, which has space for a third.
    @Test func overflowPagesAreFilled() throws {
        let file = try file(valueSizes: Array(repeating: 2_100, count: 90))
        #expect(try leafPages(file) == 60)
        _ = try file.beginRead().defragment(into: "/copy", disk: disk)
        #expect(try leafPages(PageFile.open(disk: disk, path: "/copy")) == 60)
    }

    @Test func aLeafThatFitsItsPagesIsNotSplit() throws {
        #expect(try leafPages(file(valueSizes: [4_500] + Array(repeating: 400, count: 8))) == 2)
    }
}
