import Bytes

/// A file in the form of `~/.aws/credentials` and `~/.aws/config`: sections with settings.
///
/// A setting without a value begins a group, whose settings are indented further: they are known as `group.name`.
/// A following line that is no setting is its value instead.
struct ProfileFile {
    private var sections: [String: [String: String]] = [:]

    init() {}

    init(_ file: [UInt8]) throws(TextLines.Problem) {
        var section = ""
        var group: (name: String, indentation: Int)?
        for (index, line) in try TextLines.lines(file).enumerated() {
            let text = TextLines.trimmed(line)
            guard !text.isEmpty, !text.hasPrefix("#"), !text.hasPrefix(";") else { continue }
            if text.hasPrefix("[") {
                (section, group) = (Self.sectionName(text), nil)
                // It counts when it is empty, too.
                sections[section] = sections[section] ?? [:]
                continue
            }
            let indentation = line.prefix { $0 == " " || $0 == "\t" }.count
            if let (name, outer) = group, !Self.isNestedSetting(text),
                indentation > outer || !text.contains("=") || text.hasPrefix("arn:")
            {
                sections[section, default: [:]][name] = Self.value(of: name, text[...])
                continue
            }
            guard let separator = text.firstIndex(where: { $0 == "=" || $0 == ":" }) else {
                if text.lowercased() == "role_arn" {
                    throw TextLines.Problem(line: index + 1, reason: "role_arn lacks \"=\" and a value")
                }
                continue
            }
            let name = TextLines.trimmed(text[..<separator]).lowercased()
            let value = Self.value(of: name, text[text.index(after: separator)...])
            if let group, indentation > group.indentation {
                sections[section, default: [:]]["\(group.name).\(name)"] = value
            } else {
                sections[section, default: [:]][name] = value
                group = value.isEmpty ? (name, indentation) : nil
            }
        }
    }

    /// nil where there is no such section. As with the AWS CLI, all sections inherit from `[DEFAULT]`.
    func settings(of section: String) -> [String: String]? {
        sections[section]?.merging(sections["DEFAULT"] ?? [:]) { own, _ in own }
    }

    /// A command's arguments may contain anything.
    private static func value(of name: String, _ written: Substring) -> String {
        name == "credential_process" ? TextLines.trimmed(written) : unquoted(withoutComment(written))
    }

    /// False for an ARN, a URL, a command, and base64 with its padding.
    private static func isNestedSetting(_ text: String) -> Bool {
        let rest: Substring = text.drop { $0.isLetter || $0.isNumber || $0 == "_" }.drop(while: \.isWhitespace)
        if rest.hasPrefix(":") { return !text.hasPrefix("arn:") && !rest.hasPrefix("://") }
        return rest.hasPrefix("=") && rest.contains { $0 != "=" }
    }

    private static func sectionName(_ line: String) -> String {
        let inside = line.dropFirst().prefix { $0 != "]" }.filter { $0 != "\"" && $0 != "'" }
        return inside.split { $0 == " " || $0 == "\t" }.joined(separator: " ")
    }

    /// As in the SDK for Go. No key, region or URL begins with a quote.
    private static func unquoted(_ value: String) -> String {
        let isQuoted = value.count >= 2 && value.first == value.last && (value.first == "\"" || value.first == "'")
        return isQuoted ? String(value.dropFirst().dropLast()) : value
    }

    /// A comment behind a value has a blank before it: secrets may contain the character itself.
    private static func withoutComment(_ value: Substring) -> String {
        var before: Character = "="
        for index in value.indices {
            if value[index] == "#" || value[index] == ";", before == " " || before == "\t" {
                return TextLines.trimmed(value[..<index])
            }
            before = value[index]
        }
        return TextLines.trimmed(value)
    }
}
