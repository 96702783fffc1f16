import MVCC
import PageStore
import Records
import Simulation
import Testing

@testable import Member

/// A counter in the page file that damage has brought close to its maximum fails the start, not the next increment.
@Suite struct StoredCounterTests {
    private static let ones = [UInt8](repeating: 0xff, count: 8)

    private static func revision(_ main: Int64) -> [UInt8] {
        withUnsafeBytes(of: main.bigEndian) { Array($0) } + [UInt8(ascii: "_")] + [UInt8](repeating: 0, count: 8)
    }

    private func bench(with bucket: BucketName, key: [UInt8], value: [UInt8]) throws -> Bench {
        let bench = Bench()
        try bench.start()
        bench.disk = bench.disk.copy()
        let file = try PageFile.open(disk: bench.disk, path: DataDirectory("/data").pageFilePath)
        let transaction = try file.beginWrite()
        try transaction.createBucketIfMissing(bucket.name).put(key, value)
        try transaction.commit()
        file.close()
        return bench
    }

    private static let damaged: [(BucketName, [UInt8], [UInt8])] = [
        (.auth, Array("authRevision".utf8), ones), (.meta, MetaKey.consistentIndex, ones), (.meta, MetaKey.term, ones),
        (.meta, MetaKey.finishedCompactRevision, revision(.max)), (.meta, MetaKey.scheduledCompactRevision, revision(.max)),
        (.meta, MetaKey.finishedCompactRevision, revision(.min)), (.key, revision(.max - 1), []), (.key, revision(.max), []),
    ]

    @Test(arguments: damaged.indices)
    func aCounterOutOfRangeIsRefused(number: Int) throws {
        let (bucket, key, value) = Self.damaged[number]
        let bench = try bench(with: bucket, key: key, value: value)
        let failure = #expect(throws: MemberFailure.self) { try bench.open() }
        #expect(failure.map { "\($0)" }?.contains("out of range") == true, "\(String(describing: failure))")
    }

    @Test func theHighestRevisionThatARestoreWritesIsAccepted() throws {
        let bench = try bench(with: .key, key: Self.revision(Revision.highestStoredMain), value: [])
        try bench.start()
        _ = try bench.propose([put("a", "b")])
        #expect(try bench.value("a")?.modRevision == Revision.highestStoredMain + 1)
    }
}
