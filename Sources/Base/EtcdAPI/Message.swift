import Bytes

/// A protobuf message of etcd's API. Field numbers and types are those of etcd 3.7's `.proto` files, which add to 3.5's and 3.6's
/// and take nothing away but bare v2 requests.
public protocol Message: Equatable, Sendable {
    /// Unknown fields are skipped; of a field given twice the last one counts.
    init(decoding reader: inout ByteReader) throws(DecodeError)
    /// Appends the fields in ascending order, defaults left out, as Go's encoder writes them.
    func encode(into writer: inout ByteWriter)
}

extension Message {
    public init(decoding bytes: UnsafeRawBufferPointer) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try self.init(decoding: &reader)
    }

    public init(decoding bytes: [UInt8]) throws(DecodeError) {
        self = try bytes.withBytes { (raw) throws(DecodeError) in try Self(decoding: raw) }
    }

    public func encoded() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        encode(into: &writer)
        return writer.array()
    }
}

/// An enumeration of the protocol. A number that this release has no name for is kept, as proto3 asks.
public protocol OpenEnum: Hashable, Sendable {
    /// As in etcd's description, by number.
    static var names: [String] { get }
    init(rawValue: Int32)
    var rawValue: Int32 { get }
}

/// A message that may hold messages of its own kind: transactions hold transactions.
protocol NestedMessage: SchemaMessage {
    init(decoding reader: inout ByteReader, _ nesting: Nesting) throws(DecodeError)
}

extension NestedMessage {
    public init(decoding reader: inout ByteReader) throws(DecodeError) { try self.init(decoding: &reader, Nesting()) }
}

/// How deep transactions from clients may be nested. More is refused, so that no request can exhaust the stack of an event loop: not by
/// being decoded, nor by being checked or freed later. etcd's own bound is `--max-txn-ops`, 128 unless configured, as each level takes one.
public let largestTransactionDepth = 250

/// How deep they may be nested in the log, where a Go member with a higher limit may have written them. Threads that read the log need
/// ``stackForLog`` for that.
public let largestCommittedDepth = 10_000

/// Bytes of stack with which a transaction of ``largestCommittedDepth`` is decoded, checked, applied and freed. `DeepTransactionTests`
/// measures how much that takes; only what is used takes memory.
public let stackForLog = 256 << 20

/// Where a transaction stands in others.
struct Nesting {
    /// Transactions around it.
    var depth = 0
    var limit = largestTransactionDepth

    static let inLog = Nesting(limit: largestCommittedDepth)

    var inner: Nesting { Nesting(depth: depth + 1, limit: limit) }

    func check() throws(DecodeError) { if depth > limit { throw .invalid("transactions nested deeper than \(limit)") } }
}

extension ByteReader {
    mutating func message<M: Message>(_ tag: FieldTag, _: M.Type) throws(DecodeError) -> M {
        var inner = ByteReader(try borrowedBytes(tag))
        return try M(decoding: &inner)
    }

    mutating func message<M: NestedMessage>(_ tag: FieldTag, _: M.Type, _ nesting: Nesting) throws(DecodeError) -> M {
        try nesting.check()
        var inner = ByteReader(try borrowedBytes(tag))
        return try M(decoding: &inner, nesting)
    }

    /// A repeated integer, packed or not: decoders have to take both (protobuf encoding guide, "Packed Repeated Fields").
    public mutating func repeated(_ tag: FieldTag, _ body: (UInt64) -> Void) throws(DecodeError) {
        guard tag.wire == .lengthDelimited else {
            body(try uint64(tag))
            return
        }
        var inner = ByteReader(try borrowedBytes(tag))
        while !inner.isAtEnd { body(try inner.varint()) }
    }
}

extension ByteWriter {
    mutating func packed(_ number: Int, _ values: [UInt64]) {
        guard !values.isEmpty else { return }
        message(number) { for value in values { $0.varint(value) } }
    }
}
