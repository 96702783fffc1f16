import Bytes
import EtcdAPI

/// Chooses the name of an in-order key. Locks depend on names that ascend in the order of their commits.
///
/// Concurrent writers would all choose the same name. After a conflict, a transaction therefore offers several, and takes the
/// first one that is above the directory's last name when it is applied.
struct V2Append {
    private static let usualWidth: Int = 16
    private static let greatestWidth: Int = 64
    /// Each name repeats the value.
    private static let mostBytes: Int = 128 << 10

    /// How many names are offered, if they fit.
    private(set) var width: Int
    private var widthLimit: Int
    private var lowest: Int64 = 0
    private var conflicts: Int = 0
    /// Puts the last name beyond those that faster writers will take meanwhile, so that a slow one is not starved.
    private var lead: Int64 = 0

    init(_ request: V2KeysRequest, width: Int) {
        self.width = width
        widthLimit = max(1, Self.mostBytes / (request.value.count + 6 * request.path.bytes.count + 512))
    }

    static func name(_ number: Int64) -> [UInt8] {
        Array(repeating: UInt8(ascii: "0"), count: 20 - String(number).utf8.count) + String(number).utf8
    }

    /// nil for a name that no in-order key can have had.
    static func number(_ name: [UInt8]) -> Int64? {
        name.count == 20 && name.first == UInt8(ascii: "0")
            ? Int64(ByteText(name).description).flatMap { $0 < 1 << 62 ? $0 : nil } : nil
    }

    /// Ascending, and never empty.
    func names(in directory: V2Lookup) -> [[UInt8]] {
        let first: Int64 = first(in: directory)
        let count: Int64 = directory.lastInOrder == nil ? 1 : Int64(min(width, widthLimit))
        return (0..<count).map { Self.name(first + $0 + ($0 == count - 1 ? lead : 0)) }
    }

    private func first(in directory: V2Lookup) -> Int64 {
        max(min(directory.header.revision, 1 << 62) + 1, (directory.lastInOrder ?? 0) + 1, lowest)
    }

    mutating func conflicted(in directory: V2Lookup, at revision: Int64) {
        conflicts += 1
        // A client may have taken the name for a key of its own.
        lowest = first(in: directory) + 1
        if conflicts > 1, width >= min(widthLimit, Self.greatestWidth) {
            lead = min(max(0, revision &- directory.header.revision), 1 << 16) << min(conflicts - 1, 8)
        }
        width = width < Self.usualWidth ? Self.usualWidth : Self.greatestWidth
    }

    /// Sets the width for the next writer.
    mutating func took(position: Int) {
        width = position == 0 ? max(1, width / 2) : min(max(Self.usualWidth, 2 * position + 2), Self.greatestWidth)
    }

    /// For members whose limits refuse the larger transaction.
    mutating func offerOneName() { widthLimit = 1 }

    // MARK: The transaction

    /// A binary search over the names, because each level of nesting counts against `--max-txn-ops`.
    /// - Parameter order: the key of the directory's last name.
    static func search(_ names: ArraySlice<[UInt8]>, order: [UInt8], write: ([UInt8]) -> TxnRequest) -> TxnRequest {
        guard names.count > 1 else { return write(names.first ?? []) }
        let middle: Int = names.startIndex + names.count / 2
        return TxnRequest(
            compare: [.value(order, below: names[middle - 1])],
            success: [.nested(search(names[..<middle], order: order, write: write))],
            failure: [.nested(search(names[middle...], order: order, write: write))])
    }

    /// The position of the name that a search has written; nil if it has written none.
    static func position(among positions: Range<Int>, _ response: TxnResponse?) -> Int? {
        guard let response else { return nil }
        guard positions.count > 1 else { return response.succeeded ? positions.first : nil }
        let middle: Int = positions.lowerBound + positions.count / 2
        return position(
            among: response.succeeded ? positions.lowerBound..<middle : middle..<positions.upperBound, response.nested)
    }
}
