/// Text files as people save them: UTF-8 with or without a byte-order mark, UTF-16 of either order, lines that end in `\n`, `\r\n` or
/// `\r`.
///
/// All of it works on bytes. Swift takes `\r\n` for one `Character`, which is neither `\r` nor `\n`, so a `String` that is split at
/// `"\n"` stays whole where a file comes from Windows.
public enum TextLines {
    /// Why bytes are no text.
    public struct Problem: Error, Equatable, Sendable, CustomStringConvertible {
        /// Counted from 1.
        public let line: Int
        public let reason: String

        public init(line: Int, reason: String) { (self.line, self.reason) = (line, reason) }

        public var description: String { "line \(line): \(reason)" }
    }

    /// The lines of a file, the empty ones too, so that the line at index 0 is line 1. What follows the last line's end is a line only
    /// when it holds something.
    public static func lines(_ file: [UInt8]) throws(Problem) -> [String] {
        split(try utf8(file)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// The lines of text that is already decoded, such as a page of another process or a file of the kernel.
    public static func lines(_ text: String) -> [String] { split(Array(text.utf8)).map { String(decoding: $0, as: UTF8.self) } }

    /// The text in UTF-8, without a byte-order mark and with `\n` at the ends of its lines.
    public static func utf8(_ file: [UInt8]) throws(Problem) -> [UInt8] {
        let text = try decoded(file)
        guard text.contains(carriageReturn) else { return text }
        var clean: [UInt8] = []
        clean.reserveCapacity(text.count)
        var previous: UInt8 = 0
        for byte in text {
            if byte == carriageReturn {
                clean.append(newline)
            } else if byte != newline || previous != carriageReturn {
                clean.append(byte)
            }
            previous = byte
        }
        return clean
    }

    /// Cuts bytes into lines, without their ends.
    public static func split(_ text: [UInt8]) -> [ArraySlice<UInt8>] {
        var lines: [ArraySlice<UInt8>] = []
        var start = 0
        for (index, byte) in text.enumerated() where byte == newline || byte == carriageReturn {
            // The second byte of `\r\n` ends no line of its own.
            if byte == newline, index > 0, text[index - 1] == carriageReturn {
                start = index + 1
                continue
            }
            lines.append(text[start..<index])
            start = index + 1
        }
        if start < text.count { lines.append(text[start...]) }
        return lines
    }

    /// A line without the blanks around it: spaces, tabs, ends of lines, and the no-break spaces that come with text from web pages.
    public static func trimmed(_ line: some StringProtocol) -> String {
        let isBlank: (Unicode.Scalar) -> Bool = { $0 == " " || $0 == "\t" || $0 == "\r" || $0 == "\n" || $0 == "\u{A0}" }
        let scalars = line.unicodeScalars
        guard let first = scalars.firstIndex(where: { !isBlank($0) }), let last = scalars.lastIndex(where: { !isBlank($0) })
        else {
            return ""
        }
        return String(line[first..<scalars.index(after: last)])
    }
}

private let newline = UInt8(ascii: "\n")
private let carriageReturn = UInt8(ascii: "\r")

extension TextLines {
    private static func decoded(_ file: [UInt8]) throws(Problem) -> [UInt8] {
        if file.starts(with: [0xFF, 0xFE, 0, 0]) || file.starts(with: [0, 0, 0xFE, 0xFF]) {
            throw Problem(line: 1, reason: "the file is saved as UTF-32; save it as UTF-8")
        }
        if file.starts(with: [0xFF, 0xFE]) { return try utf16(file.dropFirst(2), isBigEndian: false) }
        if file.starts(with: [0xFE, 0xFF]) { return try utf16(file.dropFirst(2), isBigEndian: true) }
        // No text has a zero byte, but every other byte of UTF-16 is one where the text is ASCII.
        if file.count >= 2, (file[0] == 0) != (file[1] == 0) { return try utf16(file[...], isBigEndian: file[0] == 0) }
        let text = file.starts(with: [0xEF, 0xBB, 0xBF]) ? Array(file.dropFirst(3)) : file
        if let place = firstForeignByte(text) {
            let hexadecimal = String(text[place], radix: 16, uppercase: true)
            let byte = "0x" + (hexadecimal.utf8.count < 2 ? "0" : "") + hexadecimal
            throw Problem(line: line(of: place, in: text), reason: "the byte \(byte) is not UTF-8; save the file as UTF-8")
        }
        return text
    }

    private static func utf16(_ bytes: ArraySlice<UInt8>, isBigEndian: Bool) throws(Problem) -> [UInt8] {
        var text: [UInt8] = []
        text.reserveCapacity(bytes.count / 2)
        var high: UInt32?
        var index = bytes.startIndex
        func problem() -> Problem {
            Problem(line: line(of: text.count, in: text), reason: "the file is invalid UTF-16; save it as UTF-8")
        }
        while index < bytes.endIndex {
            guard bytes.endIndex - index >= 2 else { throw problem() }
            let (first, second) = (UInt32(bytes[index]), UInt32(bytes[index + 1]))
            let unit = isBigEndian ? first << 8 | second : second << 8 | first
            index += 2
            switch (high, unit) {
            case (nil, 0xD800...0xDBFF): high = unit
            case (let before?, 0xDC00...0xDFFF):
                append(0x10000 + (before - 0xD800) << 10 + (unit - 0xDC00))
                high = nil
            case (nil, 0xDC00...0xDFFF), (_?, _), (nil, 0): throw problem()
            case (nil, _): append(unit)
            }
        }
        guard high == nil else { throw problem() }
        return text

        func append(_ value: UInt32) {
            // Surrogates are ruled out above, and a pair makes at most 0x10FFFF.
            if let scalar = Unicode.Scalar(value) { text += String(scalar).utf8 }
        }
    }

    /// Where the first byte is that cannot be text: not UTF-8, or zero.
    private static func firstForeignByte(_ text: [UInt8]) -> Int? {
        var index = 0
        while index < text.count {
            let length = lengthOfScalar(text[index...])
            guard length > 0 else { return index }
            index += length
        }
        return nil
    }

    /// The bytes of the scalar at the start, or 0 when there is none (RFC 3629, section 4).
    private static func lengthOfScalar(_ text: ArraySlice<UInt8>) -> Int {
        func follows(_ offset: Int, _ range: ClosedRange<UInt8> = 0x80...0xBF) -> Bool {
            text.startIndex + offset < text.endIndex && range.contains(text[text.startIndex + offset])
        }
        switch text.first ?? 0 {
        case 0x01...0x7F: return 1
        case 0xC2...0xDF: return follows(1) ? 2 : 0
        case 0xE0: return follows(1, 0xA0...0xBF) && follows(2) ? 3 : 0
        case 0xED: return follows(1, 0x80...0x9F) && follows(2) ? 3 : 0
        case 0xE1...0xEF: return follows(1) && follows(2) ? 3 : 0
        case 0xF0: return follows(1, 0x90...0xBF) && follows(2) && follows(3) ? 4 : 0
        case 0xF1...0xF3: return follows(1) && follows(2) && follows(3) ? 4 : 0
        case 0xF4: return follows(1, 0x80...0x8F) && follows(2) && follows(3) ? 4 : 0
        default: return 0
        }
    }

    private static func line(of place: Int, in text: [UInt8]) -> Int {
        // With a byte in its place, the line is there to be counted.
        split(text[..<place] + [0]).count
    }
}
