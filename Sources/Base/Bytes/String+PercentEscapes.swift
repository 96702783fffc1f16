extension String {
    /// An escape that is none stays as it is, and so does the whole text when what comes out is no text.
    public var withoutPercentEscapes: String {
        guard utf8.contains(UInt8(ascii: "%")) else { return self }
        var bytes: [UInt8] = []
        var rest = Array(utf8)[...]
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "%"), let value = UInt8(percentEscape: rest.prefix(2)) else {
                bytes.append(byte)
                continue
            }
            bytes.append(value)
            rest = rest.dropFirst(2)
        }
        return String(validating: bytes, as: UTF8.self) ?? self
    }
}

extension UInt8 {
    /// - Parameter digits: the two bytes after a percent sign.
    public init?(percentEscape digits: ArraySlice<UInt8>) {
        // `UInt8(_:radix:)` takes a sign as well.
        guard digits.count == 2, digits.allSatisfy({ $0 != UInt8(ascii: "+") && $0 != UInt8(ascii: "-") }) else { return nil }
        self.init(String(decoding: digits, as: UTF8.self), radix: 16)
    }
}
