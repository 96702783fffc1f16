/// Percent-encoding (RFC 3986, section 2.1). Each protocol chooses which bytes it escapes, and what an invalid escape means.
public enum PercentEncoding {
    public static func escape(_ byte: UInt8) -> [UInt8] { [percent, digits[Int(byte >> 4)], digits[Int(byte & 15)]] }

    public static func encode(bytes: [UInt8], keeping isPlain: (UInt8) -> Bool) -> [UInt8] {
        var result: [UInt8] = []
        for byte in bytes {
            if isPlain(byte) { result.append(byte) } else { result += escape(byte) }
        }
        return result
    }

    /// Keeps only unreserved characters (section 2.3), as S3's signatures require.
    public static func encode(_ text: String, keepingSlashes: Bool = false) -> String {
        let bytes: [UInt8] = encode(bytes: Array(text.utf8)) { isUnreserved($0) || keepingSlashes && $0 == UInt8(ascii: "/") }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// A query or a form, in order.
    public static func encode(_ fields: [String: String]) -> String {
        fields.map { "\(encode($0.key))=\(encode($0.value))" }.sorted().joined(separator: "&")
    }

    public struct Decoded: Sendable {
        /// Invalid escapes are left as they were.
        public var bytes: [UInt8] = []
        public var firstInvalidEscape: [UInt8]?

        /// nil if an escape was invalid.
        public var validBytes: [UInt8]? { firstInvalidEscape == nil ? bytes : nil }
    }

    /// - Parameter mayBeEscaped: false for a byte whose escape is invalid.
    public static func decode(
        bytes: ArraySlice<UInt8>, plusIsSpace: Bool = false, mayBeEscaped: (UInt8) -> Bool = { _ in true }
    ) -> Decoded {
        var result = Decoded()
        result.bytes.reserveCapacity(bytes.count)
        var rest: ArraySlice<UInt8> = bytes
        while let byte = rest.popFirst() {
            if byte != percent {
                result.bytes.append(plusIsSpace && byte == UInt8(ascii: "+") ? UInt8(ascii: " ") : byte)
            } else if let high = value(rest.first), let low = value(rest.dropFirst().first), mayBeEscaped(high << 4 | low) {
                result.bytes.append(high << 4 | low)
                rest = rest.dropFirst(2)
            } else {
                result.bytes.append(byte)
                if result.firstInvalidEscape == nil { result.firstInvalidEscape = [byte] + rest.prefix(2) }
            }
        }
        return result
    }

    /// nil for an invalid escape or invalid UTF-8. A plus sign is a space in forms and in S3's listings.
    public static func decode(_ text: String, plusIsSpace: Bool = false) -> String? {
        decode(bytes: ArraySlice(text.utf8), plusIsSpace: plusIsSpace).validBytes.flatMap {
            String(validating: $0, as: UTF8.self)
        }
    }

    public static func isUnreserved(_ byte: UInt8) -> Bool {
        switch Unicode.Scalar(byte) {
        case "a"..."z", "A"..."Z", "0"..."9", "-", ".", "_", "~": true
        default: false
        }
    }

    private static let percent = UInt8(ascii: "%")
    private static let digits: [UInt8] = Array("0123456789ABCDEF".utf8)

    private static func value(_ digit: UInt8?) -> UInt8? {
        guard let digit else { return nil }
        return switch Unicode.Scalar(digit) {
        case "0"..."9": digit - UInt8(ascii: "0")
        case "A"..."F": digit - UInt8(ascii: "A") + 10
        case "a"..."f": digit - UInt8(ascii: "a") + 10
        default: nil
        }
    }
}

extension String {
    /// Invalid escapes stay, and so does the whole text if the result is not UTF-8.
    public var withoutPercentEscapes: String {
        guard utf8.contains(UInt8(ascii: "%")) else { return self }
        return String(validating: PercentEncoding.decode(bytes: ArraySlice(utf8)).bytes, as: UTF8.self) ?? self
    }
}
