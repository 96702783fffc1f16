import Backup
import Bytes
import CommandLine
import Configuration
import Glibc

/// Keeps secrets out of the archive of `quorate debug`.
struct Redaction: Sendable {
    private static let mark: String = "(removed)"
    /// Shorter secrets would match ordinary words.
    private static let minimumSecretBytes: Int = 6
    /// The endings of the names of fields, flags and variables whose value is secret. They also cover earlier configurations.
    private static let names: [String] = ["token", "password", "secret", "access_key"]
    private static let declared: [String] = MemberConfiguration.table.secretNames + ProxyConfiguration.table.secretNames
    /// A secret follows these directly.
    private static let prefixes: [String] = ["age-secret-key-", "/_etcd/registry/"]
    /// What follows these may repeat a setting or a request in any form, so the rest of the line is removed.
    private static let quotations: [String] = [
        "-----begin", "invalid value \"", "invalid value \\\"", "invalid argument \"", "invalid argument \\\"",
        "invalid auth options", " with contents ",
    ]

    /// Each secret as it is, as a JSON log has it, and word by word.
    private let secrets: Set<String>

    init(secrets: [String]) {
        let forms: [String] = secrets.flatMap { (secret: String) -> [String] in
            [secret, secret.replacing("\\", with: "\\\\").replacing("\"", with: "\\\"")]
        }
        let words: [String] = forms.flatMap { $0.split(whereSeparator: \.isWhitespace).map(String.init) }
        self.secrets = Set((forms + words).filter { $0.utf8.count >= Self.minimumSecretBytes })
    }

    static func shown(_ name: String, _ value: String) -> String { isSecret(name, value) ? mark : value }

    /// The part of a setting's value that must not appear anywhere.
    static func secret(_ name: String, _ value: String) -> String? {
        guard isSecret(name, value) else { return nil }
        return name.hasSuffix("user") || name.hasSuffix("username") ? value.cut(at: ":").tail ?? value : value
    }

    private static func isSecret(_ name: String, _ value: String) -> Bool {
        if ["", "true", "false"].contains(value) { return false }
        if declared.contains(name) || BackupQueries.isSecret(name, value) { return true }
        // The name may also be a variable's, misspelled, or from another release.
        if ["token", "password", "secret", "discovery", "discovery-proxy"].contains(where: name.hasSuffix) { return true }
        if name.hasSuffix("user") || name.hasSuffix("username"), value.contains(":") { return true }
        // Credentials in a URL, and keys that were pasted in place of a file name or a recipient.
        if ["@", "?", "\n", "-----", "AGE-SECRET-KEY"].contains(where: { value.contains($0) }) { return true }
        let expectsPath: Bool = ["key", "cert", "-file", "identity"].contains(where: name.hasSuffix)
        return expectsPath && !value.hasPrefix("/") && access(value, F_OK) != 0
    }

    /// An error of a configuration parser, without what it quotes and without any word that repeats a part of these values.
    static func error(_ message: String, about values: [String]) -> String {
        let bytes: [UInt8] = Array(message.utf8)
        var (quoted, start): ([Range<Int>], Int) = ([], 0)
        // The allowed values are the parser's own text.
        while start < bytes.count, !bytes[start...].starts(with: "(allowed: ".utf8) {
            let end: Int =
                bytes[start] == UInt8(ascii: "\"") ? Self.end(in: bytes, from: start + 1) { bytes[$0] == bytes[start] } : start
            if end > start { quoted.append(start..<min(end + 1, bytes.count)) }
            start = end + 1
        }
        func pieces(_ text: String) -> [String] {
            text.lowercased().split { $0.isWhitespace || ",=\"[]():".contains($0) }.map(String.init)
        }
        let parts: Set<String> = Set(values.flatMap(pieces))
        return removing(quoted, from: bytes).split(separator: " ").map { (word: Substring) -> String in
            let repeats: Bool = pieces(String(word)).contains { piece in
                parts.contains(String(piece.drop { $0 == "-" })) || parts.contains(piece)
                    || parts.contains { $0.utf8.count >= minimumSecretBytes && piece.contains($0) }
            }
            return repeats ? mark : String(word)
        }.joined(separator: " ")
    }

    /// Removes the known secrets.
    /// - Parameter isLog: also removes what the line itself marks as secret.
    func line(_ original: String, isLog: Bool = false) -> String {
        let text: String = Self.withoutUserinfo(original)
        let (bytes, haystack): ([UInt8], [CChar]) = (Array(text.utf8), Self.lowercased(text))
        var ranges: [Range<Int>] = secrets.flatMap { Self.ranges(of: $0, in: haystack) }
        guard isLog else { return Self.removing(ranges, from: bytes) }
        func ends(_ words: [String]) -> [Int] { words.flatMap { Self.ranges(of: $0, in: haystack).map(\.upperBound) } }
        var nameEnds: [Int] = ends(Self.names)
        // The member logs each variable's name and value in two fields.
        if let field = Self.ranges(of: "variable-value", in: haystack).first {
            let words: [ArraySlice<UInt8>] = bytes[..<field.lowerBound].split { "\", =".utf8.contains($0) }
            let name: String = String(decoding: words.last ?? [], as: UTF8.self).lowercased().replacing("_", with: "-")
            let value: Range<Int>? = Self.value(after: field.upperBound, in: bytes)
            if Self.isSecret(name, String(decoding: value.map { bytes[$0] } ?? [], as: UTF8.self)) {
                nameEnds.append(field.upperBound)
            }
        }
        ranges += nameEnds.compactMap { Self.value(after: $0, in: bytes) }
        ranges += ends(Self.prefixes).map { $0..<Self.endOfWord(in: bytes, from: $0) }
        ranges += ends(Self.quotations).map { $0..<bytes.count }
        return Self.removing(ranges, from: bytes)
    }

    /// The value in `"name": "value"`, `name=value`, `name: value` or `--name value`; nil if the name is only a word or in a path.
    private static func value(after nameEnd: Int, in bytes: [UInt8]) -> Range<Int>? {
        let (quote, backslash, space): (UInt8, UInt8, UInt8) = (UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: " "))
        var rest: ArraySlice<UInt8> = bytes[nameEnd...].drop { $0 == quote || $0 == backslash }
        if rest.first == UInt8(ascii: ":") || rest.first == UInt8(ascii: "=") {
            rest = rest.dropFirst()
        } else {
            let word: ArraySlice<UInt8> = bytes[(bytes[..<nameEnd].lastIndex(of: space).map { $0 + 1 } ?? 0)...]
            guard word.first == UInt8(ascii: "-"), bytes[nameEnd...].first == space, !rest.starts(with: " and --".utf8) else {
                return nil
            }
        }
        rest = rest.drop { $0 == space }
        guard rest.first == quote || rest.starts(with: [backslash, quote]) else {
            return rest.startIndex..<endOfWord(in: bytes, from: rest.startIndex)
        }
        let start: Int = rest.startIndex + (rest.first == quote ? 1 : 2)
        // The journal's format does not escape quotes.
        return
            start..<end(in: bytes, from: start) { bytes[$0] == quote && ",} ".utf8.contains(bytes[($0 + 1)...].first ?? space) }
    }

    /// At a space, or at the end of the JSON string that has the word.
    private static func endOfWord(in bytes: [UInt8], from start: Int) -> Int {
        end(in: bytes, from: start) { index in
            bytes[index] == UInt8(ascii: " ") || ["\",", "\"}"].contains { bytes[index...].starts(with: $0.utf8) }
        }
    }

    /// The first such position that no backslash escapes, or the end of the line.
    private static func end(in bytes: [UInt8], from start: Int, where isEnd: (Int) -> Bool) -> Int {
        var index: Int = start
        while index < bytes.count, !isEnd(index) { index += bytes[index] == UInt8(ascii: "\\") ? 2 : 1 }
        return min(index, bytes.count)
    }

    /// The ranges may overlap.
    private static func removing(_ ranges: [Range<Int>], from bytes: [UInt8]) -> String {
        var (kept, position): ([UInt8], Int) = ([], 0)
        for range in ranges.sorted(by: { $0.lowerBound < $1.lowerBound }) where !range.isEmpty {
            if range.lowerBound >= position { kept += Array(bytes[position..<range.lowerBound]) + Array(mark.utf8) }
            position = max(position, range.upperBound)
        }
        return String(decoding: kept + bytes[position...], as: UTF8.self)
    }

    /// Removes everything between `://` and the last `@` of a line or JSON string, since a password may contain any character.
    static func withoutUserinfo(_ text: String) -> String {
        guard text.utf8.contains(UInt8(ascii: "@")) else { return text }
        return TextLines.lines(text).map { (line: String) -> String in
            let bytes: [UInt8] = Array(line.utf8)
            guard bytes.contains(UInt8(ascii: "@")) else { return line }
            var (found, searched): ([Range<Int>], Int) = ([], 0)
            for start in ranges(of: "://", in: lowercased(line)).map(\.upperBound) where start >= searched {
                searched = end(in: bytes, from: start) { index in
                    bytes[index] == UInt8(ascii: "\"")
                        && ["\",\"", "\", \"", "\"]"].contains { bytes[index...].starts(with: $0.utf8) }
                }
                if let at = bytes[start..<searched].lastIndex(of: UInt8(ascii: "@")) { found.append(start..<at) }
            }
            return removing(found, from: bytes)
        }.joined(separator: "\n") + (text.hasSuffix("\n") ? "\n" : "")
    }

    /// A C string with the same byte offsets. A NUL becomes a space, so that it does not end the search.
    private static func lowercased(_ text: String) -> [CChar] {
        text.utf8.map { CChar(truncatingIfNeeded: $0 == 0 ? 32 : $0 >= 65 && $0 <= 90 ? $0 + 32 : $0) } + [0]
    }

    /// - Parameter word: not empty.
    private static func ranges(of word: String, in haystack: [CChar]) -> [Range<Int>] {
        let needle: [CChar] = lowercased(word)
        // Both arrays end with a NUL, and each search starts at most at that of the haystack.
        return haystack.withUnsafeBufferPointer { (buffer: UnsafeBufferPointer<CChar>) -> [Range<Int>] in
            var ranges: [Range<Int>] = []
            while let base = buffer.baseAddress, let found = strstr(base + (ranges.last?.upperBound ?? 0), needle) {
                let start: Int = UnsafePointer(found) - base
                ranges.append(start..<start + needle.count - 1)
            }
            return ranges
        }
    }
}
