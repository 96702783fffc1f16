import Bytes
import CommandLine
import Configuration
import LocalHost

/// One flag, variable or file key of a daemon's configuration, valid or not.
struct GivenSetting: Sendable {
    enum Source: Sendable {
        case arguments([String])
        case variable
        /// The key with its sections, as YAML that can be joined with that of other keys.
        case file(String)
    }

    let source: Source
    /// As written, without dashes or sections. Empty for text that has no key.
    let key: String
    let value: String
    /// `PATH:LINE`
    let location: String

    /// Spelled like a flag; nil if the key might be a secret that was pasted into the wrong place.
    var name: String? {
        let name: String = key.lowercased().replacing("_", with: "-")
        let isVariable: Bool = key.hasPrefix("ETCD_") || key.hasPrefix("QUORATE_")
        let letters: String = name.replacing("v2", with: "").replacing("v3", with: "")
        let isName: Bool = !key.isEmpty && key.utf8.count <= 64 && letters.allSatisfy { $0 == "-" || ("a"..."z").contains($0) }
        return isName && (isVariable || key == key.lowercased()) ? name : nil
    }

    /// What must not be shown, even if the setting is valid.
    var secrets: [String] { name.map { Redaction.secret($0, value).map { [$0] } ?? [] } ?? [key, value] }

    /// The flags in `DAEMON_ARGS`, and the daemons' variables.
    static func all(in file: EnvironmentFile, path: String, lines: [String]) -> [GivenSetting] {
        func location(_ name: String) -> String {
            lines.lastIndex { TextLines.trimmed($0.cut(at: "=").head) == name }.map { "\(path):\($0 + 1)" } ?? path
        }
        var groups: [[String]] = []
        for word in file.words("DAEMON_ARGS") {
            if let last = groups.last, last.count == 1, let flag = last[0].asFlag, flag.value == nil, !word.hasPrefix("--") {
                groups[groups.count - 1].append(word)
            } else {
                groups.append([word])
            }
        }
        let line: String = location("DAEMON_ARGS")
        let flags: [GivenSetting] = groups.map { words in
            let flag: (name: String, value: String?)? = words[0].asFlag
            let value: String = flag == nil ? words[0] : flag?.value ?? words.dropFirst().joined()
            return GivenSetting(source: .arguments(words), key: flag?.name ?? "", value: value, location: line)
        }
        return flags
            + file.variables.filter { $0.key.hasPrefix("ETCD_") || $0.key.hasPrefix("QUORATE_") }.sorted { $0.key < $1.key }
            .map { GivenSetting(source: .variable, key: $0.key, value: $0.value, location: location($0.key)) }
    }

    static func all(in entries: [YAMLNode.Entry], path: String, sections: String = "", indent: String = "") -> [GivenSetting] {
        entries.flatMap { (entry: YAMLNode.Entry) -> [GivenSetting] in
            let head: String = sections + indent + JSON.string(entry.key).text() + ":"
            var (yaml, value): (String, String) = (flow(entry.value), flow(entry.value))
            switch entry.value {
            case .mapping(let inner, _): return all(in: inner, path: path, sections: head + "\n", indent: indent + "  ")
            case .scalar(let text, let isPlain, _):
                value = text
                // Quotes would change the meaning of `null`, `yes` or a duration without a unit.
                if isPlain, text.allSatisfy({ $0.isLetter || $0.isNumber || "~.+_".contains($0) }) { yaml = text }
            case .sequence: break
            }
            return [
                GivenSetting(
                    source: .file("\(head) \(yaml)\n"), key: entry.key, value: value, location: "\(path):\(entry.keyLine)")
            ]
        }
    }

    private static func flow(_ node: YAMLNode) -> String {
        switch node {
        case .scalar(let text, _, _): JSON.string(text).text()
        case .sequence(let items, _): "[" + items.map(flow).joined(separator: ", ") + "]"
        case .mapping: "{}"
        }
    }
}
