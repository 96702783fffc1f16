import Bytes
import Configuration
import LinuxHost

/// Changes single settings of a `member.yaml` that the operator may have written, and keeps its comments and layout.
/// YAML has more forms than this knows, so callers check the ``configuration`` before they install the ``text``.
struct ConfigurationEditor {
    private let path: String
    private let lineEnd: String
    private var lines: [String]

    init(_ path: String) throws {
        let bytes: [UInt8] = try SmallFile.contents(path)
        self.path = path
        lineEnd = bytes.contains(UInt8(ascii: "\r")) ? "\r\n" : "\n"
        lines = try TextLines.lines(bytes)
        if lines.last == "" { lines.removeLast() }
    }

    var text: String { lines.map { $0 + lineEnd }.joined() }

    /// nil if the edited file is invalid.
    var configuration: MemberConfiguration? {
        var inputs: ConfigurationInputs = .system(arguments: ["--config-file", path])
        let readFile: @Sendable (String) throws(ConfigurationInputs.FileProblem) -> [UInt8] = inputs.readFile
        inputs.environment = [:]
        inputs.readFile = { [path, text] name throws(ConfigurationInputs.FileProblem) in
            name == path ? Array(text.utf8) : try readFile(name)
        }
        let request = try? readMemberConfiguration(inputs, version: BuildVersion(version: "", revision: ""))
        return if case .run(let configuration, _)? = request { configuration } else { nil }
    }

    /// Replaces a value, which may span lines. Nothing happens if the section is missing.
    /// - Parameter adds: whether a setting that is absent is added.
    mutating func set(_ key: String, to value: String, in section: String? = nil, adds: Bool) {
        let scope: Range<Int>? = if let section { entry(section, in: lines.indices)?.dropFirst() } else { lines.indices }
        guard let scope, let first = lines[scope].firstIndex(where: Self.isContent) else { return }
        let line: String = Self.indent(lines[first]) + GeneratedFile.line(key, value)
        guard let old = entry(key, in: scope) else {
            if adds { lines.insert(line, at: first) }
            return
        }
        let head: String = lines[old.lowerBound]
        let comment: String = head.firstIndex(of: "#").map { " " + head[$0...] } ?? ""
        lines.replaceSubrange(old, with: [line + comment] + lines[old].filter { !Self.isContent($0) })
    }

    /// The lines of a key and its value. If a key is repeated, the last one counts.
    private func entry(_ key: String, in scope: Range<Int>) -> Range<Int>? {
        let indent: String = lines[scope].first(where: Self.isContent).map(Self.indent) ?? ""
        func isKey(_ line: String) -> Bool {
            Self.indent(line) == indent
                && [key, "\"\(key)\"", "'\(key)'"].contains(TextLines.trimmed(String(line.prefix { $0 != ":" })))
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
