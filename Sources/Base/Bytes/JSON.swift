/// A JSON value (RFC 8259). Objects keep the order of their fields; whole numbers up to 64 bits are exact.
public enum JSON: Equatable, Sendable {
    case null
    case bool(Bool)
    /// A whole number of zero or more, written without fraction and exponent.
    case integer(UInt64)
    /// A whole number below zero, written without fraction and exponent.
    case negativeInteger(Int64)
    /// Every other number; finite.
    case double(Double)
    case string(String)
    case array([JSON])
    case object([Field])

    /// One name and value of an object.
    public struct Field: Equatable, Sendable {
        public var name: String
        public var value: JSON
        public init(_ name: String, _ value: JSON) {
            self.name = name
            self.value = value
        }
    }

    /// The value under a name; the last one when the name is repeated, as Go's decoder has it. Nil for anything but an object.
    public subscript(name: String) -> JSON? {
        guard case .object(let fields) = self else { return nil }
        return fields.last { $0.name == name }?.value
    }

    /// An object in which nil becomes null.
    public static func fields(_ pairs: KeyValuePairs<String, JSON?>) -> JSON {
        .object(pairs.map { Field($0.key, $0.value ?? .null) })
    }

    /// Leaves out the fields that are nil.
    public static func presentFields(_ pairs: KeyValuePairs<String, JSON?>) -> JSON {
        .object(pairs.compactMap { name, value in value.map { Field(name, $0) } })
    }

    public static func count(_ number: some BinaryInteger) -> JSON {
        number < 0 ? .negativeInteger(Int64(clamping: number)) : .integer(UInt64(clamping: number))
    }

    /// A count per second, rounded to a tenth.
    public static func rate(_ count: Int, over seconds: Double) -> JSON {
        .double((Double(count) / max(seconds, 0.001) * 10).rounded() / 10)
    }

    /// An object, in the order of its names.
    public static func strings(_ table: [String: String]) -> JSON {
        .object(table.sorted { $0.key < $1.key }.map { Field($0, .string($1)) })
    }

    /// The fields of an object whose values are strings.
    public var strings: [String: String]? { object?.reduce(into: [:]) { $0[$1.name] = $1.value.string } }

    public var isNull: Bool { self == .null }

    public var bool: Bool? {
        guard case .bool(let value) = self else { return nil }
        return value
    }

    public var uint64: UInt64? {
        guard case .integer(let value) = self else { return nil }
        return value
    }

    public var int64: Int64? {
        switch self {
        case .integer(let value): Int64(exactly: value)
        case .negativeInteger(let value): value
        default: nil
        }
    }

    /// Any number, rounded where a double cannot hold it.
    public var number: Double? {
        switch self {
        case .integer(let value): Double(value)
        case .negativeInteger(let value): Double(value)
        case .double(let value): value
        default: nil
        }
    }

    public var string: String? {
        guard case .string(let value) = self else { return nil }
        return value
    }

    public var array: [JSON]? {
        guard case .array(let value) = self else { return nil }
        return value
    }

    public var object: [Field]? {
        guard case .object(let value) = self else { return nil }
        return value
    }
}

/// Why a text is not JSON, and at which byte.
public struct JSONError: Error, Equatable, Sendable, CustomStringConvertible {
    public let offset: Int
    public let reason: String

    public init(offset: Int, reason: String) {
        self.offset = offset
        self.reason = reason
    }

    public var description: String { "JSON at byte \(offset): \(reason)" }
}
