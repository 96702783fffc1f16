import PageStore
import Simulation
import Testing

@Suite struct BucketVisitorTests {
    private final class Collector: BucketVisitor {
        let bucketName: [UInt8] = [2]
        var entries: [[UInt8]] = []

        // The borrowed bytes are copied.
        func visit(key: UnsafeRawBufferPointer, value: UnsafeRawBufferPointer) { entries.append(Array(key) + value) }
    }

    /// One entry makes an inline bucket.
    @Test(arguments: [1, 2000]) func openingVisitsOneBucketInOrder(count: Int) throws {
        let (disk, collector) = (FaultyDisk(), Collector())
        let keys = (0..<count).map { [UInt8($0 >> 8), UInt8($0 & 255)] }
        let file = try PageFile.open(disk: disk, path: "/db")
        let transaction = try file.beginWrite()
        for name: UInt8 in 1...3 {
            for key in keys { try transaction.createBucketIfMissing([name]).put(key, [name]) }
        }
        try transaction.commit()
        file.close()
        try PageFile.open(disk: disk, path: "/db", visitor: collector).close()
        #expect(collector.entries == keys.map { $0 + [2] })
    }
}
