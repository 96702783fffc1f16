/// The XOR of all 4 KiB blocks of a segment's records from `start` on. It can restore any one of them, and up to 4 KiB it is a copy.
///
/// It is inverted, so that no release takes it for records.
struct BlockParity: Sendable {
    static let wordCount: Int = WriteAheadLog.pageSize / 8

    let start: Int
    private(set) var words: [UInt64]

    /// Missing words count as covering no bytes.
    init(from start: Int, words: ArraySlice<UInt64> = []) {
        self.start = start
        self.words = words + Array(repeating: .max, count: Self.wordCount - words.count)
    }

    /// Adding the same bytes again removes them. Offset and length are multiples of eight, as those of records are.
    mutating func add(_ bytes: UnsafeRawBufferPointer, at offset: Int) {
        var position: Int = (offset - start) / 8 % Self.wordCount
        var remaining: Int = bytes.count / 8
        guard var source = bytes.baseAddress else { return }
        // Each run ends with `bytes` or with the words. Bounds checks would keep the loop from being vectorized.
        words.withUnsafeMutableBufferPointer { words in
            while remaining > 0, let target = words.baseAddress?.advanced(by: position) {
                let count: Int = min(remaining, Self.wordCount - position)
                var index: Int = 0
                while index < count {
                    target[index] ^= source.loadUnaligned(fromByteOffset: index &* 8, as: UInt64.self)
                    index &+= 1
                }
                source += count * 8
                remaining -= count
                position = 0
            }
        }
    }

    /// Adds a part of a segment.
    mutating func add(_ range: Range<Int>, from reader: inout SegmentReader) throws(WALError) {
        for offset in stride(from: range.lowerBound, to: range.upperBound, by: SegmentReader.chunkSize) {
            add(try reader.load(offset..<min(offset + SegmentReader.chunkSize, range.upperBound)), at: offset)
        }
    }

    /// The XOR itself. The words are only copied through the buffer.
    var bytes: [UInt8] { words.map { ~$0 }.withUnsafeBytes(Array.init) }
}
