import Bytes
import CommandLine
import LinuxHost

/// Changes single settings of a configuration file that the operator may have written, and keeps its comments and layout.
/// YAML has more forms than this knows, so callers check the result before they install the ``text``.
public struct ConfigurationEditor: Sendable {
    let path: String
    private let lineEnd: String
    private var lines: [String]

    public init(_ path: String) throws { try self.init(SmallFile.contents(path), path: path) }

    init(_ bytes: [UInt8], path: String) throws {
        self.path = path
        lineEnd = bytes.contains(UInt8(ascii: "\r")) ? "\r\n" : "\n"
        lines = try TextLines.lines(bytes)
        if lines.last == "" { lines.removeLast() }
    }

    public var text: String { lines.map { $0 + lineEnd }.joined() }

    /// Of a daemon that is started with the edited file.
    public var inputs: ConfigurationInputs { .file(Array(text.utf8), path: path) }

    /// nil if the edited file is invalid.
    public var configuration: MemberConfiguration? { try? .read(inputs) }

    public static func line(_ key: String, _ value: String) -> String { "\(key): " + scalar(value) }

    /// Quoted, unless YAML is certain to read it as this text.
    static func scalar(_ value: String) -> String {
        let isPlain: Bool =
            value.contains("/") && value.last != ":" && value.first != "-"
            && value.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "/._-:=".contains($0) || $0 == ",") }
        return isPlain ? value : JSON.string(value).text()
    }

    /// Replaces a value, which may span lines.
    /// - Parameter adds: whether a setting that is absent is added.
    public mutating func set(_ key: String, to value: String, in section: String? = nil, adds: Bool) {
        guard adds || scope(section).flatMap({ entry(key, in: $0) }) != nil else { return }
        set(key, lines: [Self.line(key, value)], in: section)
    }

    /// A new key or section goes to the end.
    mutating func set(_ key: String, lines entryLines: [String], in section: String?) {
        if let section, scope(section) == nil { set(section, lines: [section + ":"], in: nil) }
        guard let scope = scope(section) else { return }
        let indent: String = lines[scope].first(where: Self.isContent).map(Self.indent) ?? (section == nil ? "" : "  ")
        var new: [String] = entryLines.map { indent + $0 }
        guard let old = entry(key, in: scope) else {
            let last: Int? = lines[scope].lastIndex(where: Self.isContent)
            return lines.insert(contentsOf: new, at: last.map { $0 + 1 } ?? scope.upperBound)
        }
        let head: String = lines[old.lowerBound]
        if let comment = head.firstIndex(of: "#"), !new.isEmpty { new[0] += " " + head[comment...] }
        lines.replaceSubrange(old, with: new + lines[old].filter { !Self.isContent($0) })
    }

    mutating func remove(_ key: String, in section: String?) {
        while scope(section).flatMap({ entry(key, in: $0) }) != nil { set(key, lines: [], in: section) }
    }

    private func scope(_ section: String?) -> Range<Int>? {
        if let section { entry(section, in: lines.indices)?.dropFirst() } else { lines.indices }
    }

    /// The lines of a key and its value. If a key is repeated, the last one counts.
    private func entry(_ key: String, in scope: Range<Int>) -> Range<Int>? {
        let indent: String = lines[scope].first(where: Self.isContent).map(Self.indent) ?? ""
        func isKey(_ line: String) -> Bool {
            Self.indent(line) == indent
                && [key, "\"\(key)\"", "'\(key)'"].contains(TextLines.trimmed(line.prefix { $0 != ":" }.lowercased()))
        }
        guard let start = lines[scope].lastIndex(where: isKey) else { return nil }
        let end: Int? = lines[(start + 1)..<scope.upperBound].firstIndex { line in
            Self.isContent(line) && ![" ", "\t", "-"].contains { line.hasPrefix(indent + $0) }
        }
        return start..<(end ?? scope.upperBound)
    }

    private static func indent(_ line: String) -> String { String(line.prefix { $0 == " " }) }

    private static func isContent(_ line: String) -> Bool {
        (line.first { !$0.isWhitespace } ?? "#") != "#" && !["---", "...", "%"].contains(where: line.hasPrefix)
    }
}
