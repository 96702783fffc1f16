import Bytes

/// Counts the operations of an encoded transaction without decoding them. An empty one takes two bytes in a message, and many times
/// that in memory.
public struct TransactionCensus {
    /// The lowest `--max-txn-ops` that admits the transaction: see ``RequestCheck/transaction(_:limit:sortOptions:)``.
    public private(set) var requiredLimit: Int = 0
    /// The memory of all decoded compares and operations, without their keys and values.
    public private(set) var decodedBytes: Int = 0

    /// - Parameter message: borrowed, and not kept.
    public init(_ message: UnsafeRawBufferPointer) throws(DecodeError) { requiredLimit = try count(message, Nesting()) }

    private mutating func count(_ message: UnsafeRawBufferPointer, _ nesting: Nesting) throws(DecodeError) -> Int {
        try nesting.check()
        var counts: (compare: Int, success: Int, failure: Int) = (0, 0, 0)
        var nested: Int = 0
        var reader = ByteReader(message)
        while let tag = try reader.nextTag() {
            switch tag.field {
            case 1: counts.compare += 1
            case 2: counts.success += 1
            case 3: counts.failure += 1
            default: break
            }
            if tag.field == 2 || tag.field == 3 {
                nested = max(nested, try countNested(in: try reader.borrowedBytes(tag), nesting))
            } else {
                try reader.skip(tag)
            }
        }
        decodedBytes += counts.compare * MemoryLayout<Compare>.stride
        decodedBytes += (counts.success + counts.failure) * MemoryLayout<RequestOp>.stride
        return max(counts.compare, counts.success, counts.failure) + nested
    }

    /// Of several requests in one operation only the last counts, but each is decoded.
    private mutating func countNested(in operation: UnsafeRawBufferPointer, _ nesting: Nesting) throws(DecodeError) -> Int {
        var nested: Int = 0
        var reader = ByteReader(operation)
        while let tag = try reader.nextTag() {
            if tag.field == 4 {
                nested = try count(try reader.borrowedBytes(tag), nesting.inner)
            } else {
                if tag.field < 4 { nested = 0 }
                try reader.skip(tag)
            }
        }
        return nested
    }
}
