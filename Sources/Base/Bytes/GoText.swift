/// Texts as Go prints them, which people and scripts know from etcd.
public enum GoText {
    /// `%q`: in double quotes, with escapes for what cannot be shown and for bytes that are no UTF-8.
    public static func quoted(_ bytes: [UInt8]) -> String {
        var text = "\""
        var rest = bytes[...]
        while !rest.isEmpty {
            // A new one for each character, since it reads ahead.
            var (decoder, iterator) = (UTF8(), rest.makeIterator())
            switch decoder.decode(&iterator) {
            case .scalarValue(let scalar):
                append(scalar, to: &text)
                rest = rest.dropFirst(UTF8.width(scalar))
            case .emptyInput, .error:
                text += "\\x" + hexadecimal(rest.removeFirst())
            }
        }
        return text + "\""
    }

    public static func quoted(_ text: String) -> String { quoted(Array(text.utf8)) }

    private static func append(_ scalar: Unicode.Scalar, to text: inout String) {
        switch scalar {
        case "\"": text += "\\\""
        case "\\": text += "\\\\"
        case "\u{7}": text += "\\a"
        case "\u{8}": text += "\\b"
        case "\u{c}": text += "\\f"
        case "\n": text += "\\n"
        case "\r": text += "\\r"
        case "\t": text += "\\t"
        case "\u{b}": text += "\\v"
        case " "..."~": text.unicodeScalars.append(scalar)
        case _ where scalar.value < 0x20 || scalar.value == 0x7f: text += "\\x" + hexadecimal(UInt8(scalar.value))
        case _ where scalar.isPrinted: text.unicodeScalars.append(scalar)
        default:
            let digits = String(scalar.value, radix: 16)
            let width = scalar.value > 0xffff ? 8 : 4
            text += (width == 8 ? "\\U" : "\\u") + String(repeating: "0", count: width - digits.count) + digits
        }
    }

    /// `%.2f`, for numbers that fit.
    public static func decimal(_ value: Double, _ digits: Int) -> String {
        let scale = (0..<digits).reduce(1.0) { scale, _ in scale * 10 }
        guard let whole = Int64(exactly: (abs(value) * scale).rounded()) else { return "\(value)" }
        let text = String(whole)
        let padded = String(repeating: "0", count: max(0, digits + 1 - text.count)) + text
        return (value < 0 ? "-" : "") + padded.dropLast(digits) + (digits > 0 ? "." : "") + padded.suffix(digits)
    }

    /// Two digits.
    public static func hexadecimal(_ byte: UInt8) -> String { (byte < 16 ? "0" : "") + String(byte, radix: 16) }

    /// What a text in double quotes stands for, as `%q` reads it; nil if it is none.
    public static func unquoted(_ text: String) -> [UInt8]? {
        var rest = Array(text.utf8)[...]
        guard rest.count >= 2, rest.popFirst() == UInt8(ascii: "\""), rest.popLast() == UInt8(ascii: "\"") else { return nil }
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            guard byte != UInt8(ascii: "\"") else { return nil }
            guard byte == UInt8(ascii: "\\") else {
                bytes.append(byte)
                continue
            }
            guard let escape = rest.popFirst(), let meant = unescaped(escape, &rest) else { return nil }
            bytes += meant
        }
        return bytes
    }

    private static let simpleEscapes: [UInt8: UInt8] = [
        UInt8(ascii: "a"): 7, UInt8(ascii: "b"): 8, UInt8(ascii: "f"): 12, UInt8(ascii: "n"): 10, UInt8(ascii: "r"): 13,
        UInt8(ascii: "t"): 9, UInt8(ascii: "v"): 11, UInt8(ascii: "\\"): UInt8(ascii: "\\"),
        UInt8(ascii: "\""): UInt8(ascii: "\""),
    ]

    private static func unescaped(_ escape: UInt8, _ rest: inout ArraySlice<UInt8>) -> [UInt8]? {
        if let simple = simpleEscapes[escape] { return [simple] }
        func number(_ count: Int, radix: Int) -> UInt32? {
            guard rest.count >= count else { return nil }
            let digits = String(decoding: rest.prefix(count), as: UTF8.self)
            rest = rest.dropFirst(count)
            return digits.utf8.contains(where: { $0 == UInt8(ascii: "+") || $0 == UInt8(ascii: "-") })
                ? nil : UInt32(digits, radix: radix)
        }
        switch escape {
        case UInt8(ascii: "x"): return number(2, radix: 16).map { [UInt8($0)] }
        case UInt8(ascii: "u"), UInt8(ascii: "U"):
            return number(escape == UInt8(ascii: "u") ? 4 : 8, radix: 16).flatMap { Unicode.Scalar($0) }
                .map { Array(String(Character($0)).utf8) }
        case UInt8(ascii: "0")...UInt8(ascii: "7"):
            rest = [escape] + rest
            return number(3, radix: 8).flatMap { UInt8(exactly: $0) }.map { [$0] }
        default: return nil
        }
    }
}

extension Unicode.Scalar {
    /// Letters, marks, numbers, punctuation and symbols.
    fileprivate var isPrinted: Bool {
        switch properties.generalCategory {
        case .control, .format, .surrogate, .privateUse, .unassigned, .lineSeparator, .paragraphSeparator, .spaceSeparator: false
        default: true
        }
    }
}

extension Bool {
    /// As Go's `strconv.ParseBool` reads it.
    public init?(goText text: String) {
        switch text {
        case "1", "t", "T", "TRUE", "true", "True": self = true
        case "0", "f", "F", "FALSE", "false", "False": self = false
        default: return nil
        }
    }
}
