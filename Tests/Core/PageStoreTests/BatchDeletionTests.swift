import Host
import Simulation
import Testing

@testable import PageStore

@Suite struct BatchDeletionTests {
    private func key(_ number: Int) -> [UInt8] { [UInt8(number >> 8), UInt8(number & 0xff)] }

    private func delete(_ keys: [[UInt8]], from bucket: WritableBucket) throws {
        _ = try Array(keys.joined()).withUnsafeBytes { bytes in
            try bucket.delete(ascending: keys.indices.map { UnsafeRawBufferPointer(rebasing: bytes[(2 * $0)..<(2 * $0 + 2)]) })
        }
    }

    /// Only even keys exist. Half of them are in pages, and the others were appended in the same transaction.
    @Test(arguments: [1, 50, 95, 100])
    func exactlyTheNamedKeysAreRemoved(percent: Int) throws {
        var random = SeededRandom(seed: UInt64(percent))
        let file = try PageFile.open(disk: FaultyDisk(), path: "/db")
        let doomed = (0..<4_100).filter { _ in Int.random(in: 0..<100, using: &random) < percent }
        for first in [0, 2_000] {
            let transaction = try file.beginWrite()
            let bucket = try transaction.createBucketIfMissing([1])
            for number in stride(from: first, to: first + 2_000, by: 2) {
                try bucket.appendPut(key(number), [UInt8](repeating: 7, count: 100))
            }
            if first > 0 { try delete(doomed.map(key), from: bucket) }
            try transaction.commit()
        }
        let pages = try file.beginRead()
        #expect(try pages.check().isSound)
        let bucket = try #require(try pages.bucket([1]))
        let left = try (0..<4_100).filter { try bucket.value(key($0)) != nil }
        #expect(left == Set(stride(from: 0, to: 4_000, by: 2)).subtracting(doomed).sorted())
    }

    @Test func aBucketIsNotRemoved() throws {
        let file = try PageFile.open(disk: FaultyDisk(), path: "/db")
        let transaction = try file.beginWrite()
        let bucket = try transaction.createBucketIfMissing([1])
        _ = try bucket.createBucketIfMissing(key(1))
        #expect(throws: PageFileError.self) { try delete([key(1)], from: bucket) }
    }
}
