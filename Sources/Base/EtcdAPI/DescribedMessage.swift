import Bytes

/// A message whose fields are listed once, for everybody who has to know them: encoder, decoder, and ``MessageSchema``.
///
/// The compiler specialises each visitor for each message, which gives what would be written by hand. Messages of which one field of several is set,
/// and transactions, which may be nested, have codecs of their own.
public protocol DescribedMessage: SchemaMessage {
    init()
    /// Names each field in ascending order of numbers.
    mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure)
}

/// Sees the fields of a message one after the other. `name`: as in etcd's description.
public protocol FieldVisitor: ~Copyable {
    associatedtype Failure: Error
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout Bool) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout Int64) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt64) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt32) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [UInt8]) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout ByteText) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout String) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [[UInt8]]) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [ByteText]) throws(Failure)
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [String]) throws(Failure)
    mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout E) throws(Failure)
    mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout [E]) throws(Failure)
    mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout M?) throws(Failure)
    mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout [M]) throws(Failure)
}

extension DescribedMessage {
    public init(decoding reader: inout ByteReader) throws(DecodeError) {
        self.init()
        while let tag = try reader.nextTag() {
            var field = FieldDecoder(tag: tag, reader: reader)
            try visit(&field)
            reader = field.reader
            if !field.isKnown { try reader.skip(tag) }
        }
    }

    public func encode(into writer: inout ByteWriter) {
        // Encoding changes nothing; the visitors of the decoder do.
        var message = self
        message.visit(&writer)
    }
}

/// Reads one field, whose tag has been read, into the place that the message has for it.
struct FieldDecoder: FieldVisitor {
    typealias Failure = DecodeError

    let tag: FieldTag
    var reader: ByteReader
    private(set) var isKnown = false

    init(tag: FieldTag, reader: ByteReader) {
        self.tag = tag
        self.reader = reader
    }

    @inline(__always)
    private mutating func takes(_ number: Int) -> Bool {
        guard number == tag.field else { return false }
        isKnown = true
        return true
    }

    mutating func field(_ number: Int, _ name: StaticString, _ value: inout Bool) throws(DecodeError) {
        if takes(number) { value = try reader.bool(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout Int64) throws(DecodeError) {
        if takes(number) { value = try reader.int64(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt64) throws(DecodeError) {
        if takes(number) { value = try reader.uint64(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt32) throws(DecodeError) {
        if takes(number) { value = try reader.uint32(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [UInt8]) throws(DecodeError) {
        if takes(number) { value = try reader.bytes(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout ByteText) throws(DecodeError) {
        if takes(number) { value = try reader.text(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout String) throws(DecodeError) {
        if takes(number) { value = try reader.string(tag) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [[UInt8]]) throws(DecodeError) {
        if takes(number) { value.append(try reader.bytes(tag)) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [ByteText]) throws(DecodeError) {
        if takes(number) { value.append(try reader.text(tag)) }
    }
    mutating func field(_ number: Int, _ name: StaticString, _ value: inout [String]) throws(DecodeError) {
        if takes(number) { value.append(try reader.string(tag)) }
    }
    mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout E) throws(DecodeError) {
        if takes(number) { value = E(rawValue: try reader.int32(tag)) }
    }
    mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout [E]) throws(DecodeError) {
        guard takes(number) else { return }
        // Only a watcher's filters are such a list. Each takes one byte in a message, and eight in memory.
        let limit: Int = 8 << 10
        try reader.repeated(tag) { if value.count <= limit { value.append(E(rawValue: Int32(truncatingIfNeeded: $0))) } }
        guard value.count <= limit else { throw .invalid("more than \(limit) \(name)") }
    }
    mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout M?) throws(DecodeError) {
        if takes(number) { value = try reader.message(tag, M.self) }
    }
    mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout [M]) throws(DecodeError) {
        if takes(number) { value.append(try reader.message(tag, M.self)) }
    }
}

extension ByteWriter: FieldVisitor {
    public typealias Failure = Never

    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout Bool) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout Int64) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt64) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout UInt32) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout [UInt8]) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout ByteText) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout String) { field(number, value) }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout [[UInt8]]) {
        for element in value { required(number, element) }
    }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout [ByteText]) {
        for element in value { required(number, element) }
    }
    public mutating func field(_ number: Int, _ name: StaticString, _ value: inout [String]) {
        for element in value { required(number, element) }
    }
    public mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout E) {
        field(number, value.rawValue)
    }
    public mutating func field<E: OpenEnum>(_ number: Int, _ name: StaticString, _ value: inout [E]) {
        packed(number, value.map { UInt64(bitPattern: Int64($0.rawValue)) })
    }
    public mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout M?) {
        if let value { message(number) { value.encode(into: &$0) } }
    }
    public mutating func field<M: SchemaMessage>(_ number: Int, _ name: StaticString, _ value: inout [M]) {
        for element in value { message(number) { element.encode(into: &$0) } }
    }
}
