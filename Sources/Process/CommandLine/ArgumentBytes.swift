import Bytes
import Glibc
import LinuxHost

/// Arguments, variables and input lines as strings that keep every byte. Keys, values and passwords need not be UTF-8.
///
/// Split such strings by their `utf8` view: a `Character` joins a separator with a combining mark that follows it.
public enum ArgumentBytes {
    /// The private-use scalars that stand for the bytes 0x80 to 0xff. In the input they are escaped byte by byte themselves.
    private static let escapes: ClosedRange<UInt32> = 0x10_ff80...0x10_ffff

    /// The last words of the process's command line, if they are those.
    public static func keeping(_ arguments: [String]) -> [String] {
        let all = ProcessArguments.bytes.suffix(arguments.count)
        return all.map { String(decoding: $0, as: UTF8.self) } == arguments ? all.map { text($0) } : arguments
    }

    public static func variable(_ name: String) -> String? { getenv(name).map { text(cString: $0) } }

    public static func text(cString: UnsafePointer<CChar>) -> String {
        text(Array(UnsafeRawBufferPointer(start: cString, count: strlen(cString))))
    }

    public static func text(_ bytes: [UInt8]) -> String {
        if !bytes.contains(0xf4), let text = String(validating: bytes, as: UTF8.self) { return text }
        var text = String.UnicodeScalarView()
        var rest = bytes[...]
        while let byte = rest.first {
            var (decoder, iterator) = (UTF8(), rest.makeIterator())
            if case .scalarValue(let scalar) = decoder.decode(&iterator), !escapes.contains(scalar.value) {
                text.append(scalar)
                rest = rest.dropFirst(UTF8.width(scalar))
            } else {
                rest = rest.dropFirst()
                if let escape = Unicode.Scalar(escapes.lowerBound | UInt32(byte)) { text.append(escape) }
            }
        }
        return String(text)
    }

    /// - Parameter replace: what becomes of an escaped byte.
    fileprivate static func bytes(_ text: String, replace: (UInt8) -> [UInt8]) -> [UInt8] {
        guard text.utf8.contains(0xf4) else { return Array(text.utf8) }
        return text.unicodeScalars.flatMap {
            escapes.contains($0.value) ? replace(UInt8(truncatingIfNeeded: $0.value)) : Array($0.utf8)
        }
    }
}

extension String {
    /// The bytes that were typed.
    public var argumentBytes: [UInt8] { ArgumentBytes.bytes(self) { [$0] } }

    /// For messages: bytes that are not UTF-8 as `\xe9`.
    public var withReadableBytes: String {
        String(decoding: ArgumentBytes.bytes(self) { Array("\\x\(GoText.hexadecimal($0))".utf8) }, as: UTF8.self)
    }

    /// The text before and after the first such ASCII byte; `tail` is nil if there is none.
    public func cut(at separator: Unicode.Scalar) -> (head: String, tail: String?) {
        let scalars = unicodeScalars
        guard let place = scalars.firstIndex(of: separator) else { return (self, nil) }
        return (String(scalars[..<place]), String(scalars[scalars.index(after: place)...]))
    }

    /// Name and attached value of `--name=value` or `-n`; nil for an operand.
    public var asFlag: (name: String, value: String?)? {
        guard utf8.first == UInt8(ascii: "-"), utf8.count > 1 else { return nil }
        let (name, value) = String(unicodeScalars.drop { $0 == "-" }).cut(at: "=")
        return (name, value)
    }
}

extension ByteText {
    public init(argument: String) { self.init(argument.argumentBytes) }
}

extension UInt8 {
    /// What separates words in input lines. Other white space, such as U+3000, is part of a word.
    public var isBlank: Bool { self == 0x20 || self == 0x09 || self == 0x0a || self == 0x0c || self == 0x0d }
}
