import Bytes
import EtcdAPI

/// The version of grpc-gateway whose rules apply: the first with etcd 3.5, the second from 3.6 on.
public enum GatewayDialect: Sendable { case first, second }

/// Turns JSON into the bytes of a message, by protobuf's mapping (protobuf.dev, "ProtoJSON Format") as etcd's gateway applies it: names in both
/// forms, numbers as text too, bytes in both alphabets of base64, unknown fields passed over.
public struct JSONReader {
    private var scanner: JSONScanner
    private let dialect: GatewayDialect
    private let elementLimit: Int

    /// - Parameter elementLimit: for all repeated fields of one message together, including nested ones.
    public init(_ text: UnsafeRawBufferPointer, _ dialect: GatewayDialect, elementLimit: Int = .max) {
        scanner = JSONScanner(text)
        self.dialect = dialect
        self.elementLimit = elementLimit
    }

    /// Where the next value begins, in bytes.
    public var position: Int { scanner.position }

    /// Only blanks are left.
    public mutating func isAtEnd() -> Bool { scanner.peek() == nil }

    /// Appends the fields of the next value, which has to be an object. The first version takes `null` for an empty one.
    public mutating func message(_ shape: MessageShape, into writer: inout ByteWriter) throws(JSONError) {
        if dialect == .first, scanner.peek() == UInt8(ascii: "n") { return try scanner.skipValue(depth: 0) }
        var elementsLeft: Int = elementLimit
        try Self.message(&scanner, shape, &writer, dialect, &elementsLeft, depth: 0)
    }

    private static func message(
        _ scanner: inout JSONScanner, _ shape: MessageShape, _ writer: inout ByteWriter, _ dialect: GatewayDialect,
        _ elementsLeft: inout Int, depth: Int
    ) throws(JSONError) {
        guard depth < JSONScanner.maximumDepth else { throw scanner.error("exceeded max depth") }
        guard scanner.peek() == UInt8(ascii: "{") else {
            _ = scanner.peek()
            let start = scanner.position
            try scanner.skipValue(depth: depth)
            throw scanner.error("proto: (line \(scanner.place(of: start))): unexpected token \(scanner.text(from: start))")
        }
        try scanner.members { (name, scanner) throws(JSONError) in
            guard let field = shape.field(named: name) else { return try scanner.skipValue(depth: depth) }
            if scanner.peek() == UInt8(ascii: "n") {
                _ = try scanner.bareWord()
            } else if field.description.isRepeated {
                guard scanner.peek() == UInt8(ascii: "[") else { throw try invalid(&scanner, field) }
                try scanner.elements { (scanner) throws(JSONError) in
                    guard elementsLeft > 0 else { throw scanner.error("too many list elements in the request") }
                    elementsLeft -= 1
                    try value(&scanner, field, &writer, dialect, &elementsLeft, depth: depth)
                }
            } else {
                try value(&scanner, field, &writer, dialect, &elementsLeft, depth: depth)
            }
        }
    }

    private static func value(
        _ scanner: inout JSONScanner, _ field: MessageShape.Field, _ writer: inout ByteWriter, _ dialect: GatewayDialect,
        _ elementsLeft: inout Int, depth: Int
    ) throws(JSONError) {
        let number = field.description.number
        switch field.description.kind {
        case .message:
            guard let shape = field.shape else { return }
            var inner = ByteWriter(capacity: 256)
            try message(&scanner, shape, &inner, dialect, &elementsLeft, depth: depth + 1)
            inner.withBytes { writer.required(number, $0) }
        case .bool:
            let start = start(&scanner)
            let word = scanner.peek() == UInt8(ascii: "\"") ? "" : try scanner.bareWord()
            guard word == "true" || word == "false" else { throw try invalid(&scanner, field, start) }
            writer.required(number, word == "true" ? 1 : 0)
        case .int64, .uint64, .uint32:
            let start = start(&scanner)
            guard let value = wholeNumber(try numberText(&scanner), field.description.kind) else {
                throw try invalid(&scanner, field, start)
            }
            writer.required(number, value)
        case .bytes where scanner.peek() == UInt8(ascii: "["):
            // Go reads a list of numbers as bytes.
            var bytes: [UInt8] = []
            try scanner.elements { (scanner) throws(JSONError) in
                let start = start(&scanner)
                guard let byte = UInt8(try numberText(&scanner)) else { throw try invalid(&scanner, field, start) }
                bytes.append(byte)
            }
            writer.required(number, bytes)
        case .bytes:
            let start = start(&scanner)
            guard scanner.peek() == UInt8(ascii: "\"") else { throw try invalid(&scanner, field, start) }
            let text = try scanner.string()
            guard let bytes = base64(text) else {
                guard dialect == .first else { throw try invalid(&scanner, field, start) }
                throw scanner.error("illegal base64 data at input byte \(text.firstIndex { !isDigitOfBase64($0) } ?? text.count)")
            }
            writer.required(number, bytes)
        case .text:
            guard scanner.peek() == UInt8(ascii: "\"") else { throw try invalid(&scanner, field) }
            writer.required(number, try scanner.string())
        case .enumeration(let names):
            let start = start(&scanner)
            if scanner.peek() == UInt8(ascii: "\"") {
                let name = String(decoding: try scanner.string(), as: UTF8.self)
                guard let value = names.firstIndex(of: name) else { throw try invalid(&scanner, field, start) }
                writer.required(number, UInt64(value))
            } else {
                guard let value = Int32(try scanner.bareWord()) else { throw try invalid(&scanner, field, start) }
                writer.required(number, UInt64(bitPattern: Int64(value)))
            }
        }
    }

    private static func start(_ scanner: inout JSONScanner) -> Int {
        _ = scanner.peek()
        return scanner.position
    }

    /// Names the value at `start`, or the next one.
    private static func invalid(
        _ scanner: inout JSONScanner, _ field: MessageShape.Field, _ start: Int? = nil
    ) throws(JSONError) -> JSONError {
        let begin = start ?? self.start(&scanner)
        if scanner.position == begin { try scanner.skipValue(depth: 0) }
        let kind =
            switch field.description.kind {
            case .bool: "bool"
            case .int64: "int64"
            case .uint64: "uint64"
            case .uint32: "uint32"
            case .bytes: "bytes"
            case .text: "string"
            case .enumeration: "enum"
            case .message: "message"
            }
        let place = scanner.place(of: begin)
        return scanner.error(
            "proto: (line \(place)): invalid value for \(kind) field \(field.description.name): \(scanner.text(from: begin))")
    }

    /// Numbers may stand in quotes.
    private static func numberText(_ scanner: inout JSONScanner) throws(JSONError) -> String {
        if scanner.peek() == UInt8(ascii: "\"") { return String(decoding: try scanner.string(), as: UTF8.self) }
        return [UInt8(ascii: "{"), UInt8(ascii: "[")].contains(scanner.peek()) ? "" : try scanner.bareWord()
    }

    /// A number with a point or an exponent in digits alone; nil where it is not whole, or longer than any that fits.
    private static func wholeDigits(_ text: String) -> String? {
        let parts = text.split(maxSplits: 1, omittingEmptySubsequences: false) { $0 == "e" || $0 == "E" }
        guard let exponent = parts.count > 1 ? Int(parts[1]) : 0, exponent.magnitude < 100 else { return nil }
        let halves = parts[0].split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        let fraction = halves.count > 1 ? halves[1] : ""
        var digits = String(halves[0]) + fraction
        var zeros = exponent - fraction.count
        while zeros < 0, digits.last == "0" {
            digits.removeLast()
            zeros += 1
        }
        guard zeros >= 0, digits.count + zeros < 200 else { return nil }
        return digits + String(repeating: "0", count: zeros)
    }

    /// nil for what is no whole number, or does not fit. `1.5e1` is 15.
    private static func wholeNumber(_ text: String, _ kind: MessageSchema.Kind) -> UInt64? {
        var value: UInt64?
        let text = text.contains(where: { ".eE".contains($0) }) ? wholeDigits(text) ?? "" : text
        if case .int64 = kind {
            value = Int64(text).map { UInt64(bitPattern: $0) }
        } else {
            value = UInt64(text)
        }
        if case .uint32 = kind, let found = value, found > UInt64(UInt32.max) { return nil }
        return value
    }

    private static func isDigitOfBase64(_ byte: UInt8) -> Bool {
        let letter = Character(UnicodeScalar(byte))
        return letter.isASCII && (letter.isLetter || letter.isNumber || "+/-_=".contains(letter))
    }

    private static func base64(_ text: [UInt8]) -> [UInt8]? {
        // `base64` and many libraries break lines.
        let digits = text.filter { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }.map {
            $0 == UInt8(ascii: "-") ? UInt8(ascii: "+") : $0 == UInt8(ascii: "_") ? UInt8(ascii: "/") : $0
        }
        return digits.withUnsafeBytes { Base64.decode($0) }
    }
}
