/// Reads the frames of a WAL segment, without the code under test.
public enum WALImage {
    public static func endOfRecords(in segment: [UInt8]) -> Int {
        var offset: Int = 0
        while offset + 8 <= segment.count {
            let length: Int = segment[offset..<offset + 7].reversed().reduce(0) { $0 << 8 | Int($1) }
            guard length > 0, length <= segment.count - offset - 8 else { break }
            offset += 8 + (length + 7) / 8 * 8
        }
        return offset
    }
}
