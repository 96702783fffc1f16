import Bytes
import EtcdAPI

/// Identifies a branch of a transaction, at any depth and in constant space.
struct BranchID: Hashable, Sendable {
    private let value: Int

    /// Of the outermost transaction.
    init(isSuccess: Bool) { value = isSuccess ? 1 : 0 }

    /// Of the transaction at `position` in `parent`. The hash has a random seed, so a client cannot make two collide.
    init(isSuccess: Bool, at position: Int, in parent: BranchID) {
        var hasher: Hasher = Hasher()
        hasher.combine(parent)
        hasher.combine(position)
        hasher.combine(isSuccess)
        value = hasher.finalize()
    }
}

/// What the response to a write says was done.
struct WriteOutcome {
    private(set) var revision: Int64 = 0
    /// Field 2: whether a transaction's compares held, how many keys were deleted, or the ID of a granted lease.
    private(set) var number: UInt64 = 0
    /// Of a transaction.
    private(set) var executed: Set<BranchID> = []

    init(_ response: [UInt8], isTransaction: Bool) {
        response.withBytes { bytes in
            var reader: ByteReader = ByteReader(bytes)
            guard let first = try? reader.nextTag(), first.field == 1, let header = try? reader.borrowedBytes(first) else {
                return
            }
            revision = (try? ResponseHeader(decoding: header))?.revision ?? 0
            if let second = try? reader.nextTag(), second.field == 2 { number = (try? reader.uint64(second)) ?? 0 }
            if isTransaction { try? readBranches(bytes) { BranchID(isSuccess: $0) } }
        }
    }

    /// The member has encoded the response, so its fields are in order and it is no deeper than the accepted request.
    /// - Parameter response: borrowed, and not kept.
    private mutating func readBranches(_ response: UnsafeRawBufferPointer, _ id: (_ isSuccess: Bool) -> BranchID) throws {
        var reader: ByteReader = ByteReader(response)
        var (isSuccess, position): (Bool, Int) = (false, 0)
        while let tag = try reader.nextTag() {
            switch tag.field {
            case 2: isSuccess = try reader.uint64(tag) != 0
            case 3:
                var operation: ByteReader = ByteReader(try reader.borrowedBytes(tag))
                if let kind = try operation.nextTag(), kind.field == 4 {
                    let parent: BranchID = id(isSuccess)
                    try readBranches(try operation.borrowedBytes(kind)) { BranchID(isSuccess: $0, at: position, in: parent) }
                }
                position += 1
            default: try reader.skip(tag)
            }
        }
        executed.insert(id(isSuccess))
    }
}
