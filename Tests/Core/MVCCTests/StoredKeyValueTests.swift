import EtcdAPI
import MVCC
import Testing

@Suite struct StoredKeyValueTests {
    /// The index is built with one parser, and compactions and hashes use the other.
    @Test func noFlippedBitMakesTheTwoParsersFindDifferentKeys() throws {
        let row = KeyValue(
            key: Array("key".utf8), createRevision: 1333, modRevision: 1338, version: 3, value: Array("value".utf8), lease: 7)
        let sound = row.encoded()
        for bit in 0..<8 * sound.count {
            var damaged = sound
            damaged[bit / 8] ^= 1 << (bit % 8)
            try damaged.withUnsafeBytes { bytes in
                guard let indexed = try? StoredKeyValue(bytes).key else { return }
                let scanned = try StoredKeyValue.key(of: bytes)
                #expect(Array(indexed) == Array(scanned), "bit \(bit)")
            }
        }
    }
}
