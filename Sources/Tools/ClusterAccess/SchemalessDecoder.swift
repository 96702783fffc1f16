import Bytes

/// Turns a protobuf message into JSON whose names are the field numbers. Repeated fields become arrays.
///
/// The encoding does not distinguish strings, messages and bytes, so the type is guessed. Data that is neither text nor a message, or is
/// beyond the limits, is shown in base64. The pointers are borrowed from the array that ``fields(of:except:)`` was given.
struct SchemalessDecoder {
    private enum Value {
        case number(UInt64)
        case data(UnsafeRawBufferPointer)
    }

    private static let mostDepth: Int = 32
    /// Bounds memory and output, because a field can take as little as two bytes.
    private var fieldsLeft: Int = 100_000

    mutating func fields(of message: [UInt8], except skipped: Set<Int>) -> [JSON.Field] {
        message.withBytes { bytes in fields(bytes, depth: 1, except: skipped) ?? Self.base64(bytes) }
    }

    /// Nil unless all the bytes form a message within the limits.
    private mutating func fields(_ message: UnsafeRawBufferPointer, depth: Int, except skipped: Set<Int> = []) -> [JSON.Field]? {
        guard depth <= Self.mostDepth, let values = try? Self.split(message, limit: fieldsLeft) else { return nil }
        fieldsLeft -= values.count
        var byNumber: [Int: [JSON]] = [:]
        for (number, value) in values where !skipped.contains(number) {
            let decoded: JSON = json(value, depth: depth)
            byNumber[number, default: []].append(decoded)
        }
        return byNumber.sorted { $0.key < $1.key }.map { JSON.Field(String($0), $1.count == 1 ? $1[0] : .array($1)) }
    }

    private static func split(_ message: UnsafeRawBufferPointer, limit: Int) throws(DecodeError) -> [(Int, Value)] {
        var reader: ByteReader = ByteReader(message)
        var values: [(Int, Value)] = []
        while let tag = try reader.nextTag() {
            guard values.count < limit else { throw .invalid("too many fields") }
            switch tag.wire {
            case .varint: values.append((tag.field, .number(try reader.varint())))
            case .fixed64: values.append((tag.field, .number(try reader.bigEndian(UInt64.self).byteSwapped)))
            case .fixed32: values.append((tag.field, .number(UInt64(try reader.bigEndian(UInt32.self).byteSwapped))))
            case .lengthDelimited: values.append((tag.field, .data(try reader.borrowedBytes(tag))))
            case .group: throw .wrongWireType(field: tag.field)
            }
        }
        return values
    }

    private mutating func json(_ value: Value, depth: Int) -> JSON {
        switch value {
        case .number(let number):
            // Kubernetes has no unsigned fields.
            let signed: Int64 = Int64(bitPattern: number)
            return signed < 0 ? .negativeInteger(signed) : .integer(number)
        case .data(let bytes):
            // Short words often parse as messages too. The tags of fields 1 to 3, with which most messages begin, are not printable.
            let isPrintable: Bool =
                bytes.first ?? 0x20 >= 0x20 && bytes.allSatisfy { $0 >= 0x20 || $0 == 0x09 || $0 == 0x0a || $0 == 0x0d }
            if isPrintable, let text = String(validating: bytes, as: UTF8.self) { return .string(text) }
            if let nested = fields(bytes, depth: depth + 1) { return .object(nested) }
            return String(validating: bytes, as: UTF8.self).map { .string($0) } ?? .object(Self.base64(bytes))
        }
    }

    private static func base64(_ bytes: UnsafeRawBufferPointer) -> [JSON.Field] {
        var writer: ByteWriter = ByteWriter()
        Base64.encode(bytes, into: &writer)
        return [JSON.Field("base64", .string(String(decoding: writer.array(), as: UTF8.self)))]
    }
}
