import Bytes
import CommandLine
import LinuxHost

/// Reads etcd's YAML configuration file. Values are read like those of flags, and besides: durations as whole nanoseconds, as
/// etcd demands; lists as YAML lists; `yes`, `no`, `on` and `off`. etcd silently passes over keys it does not know, in the file
/// and in its sections; so a file that starts etcd starts a member, but every such key is warned about with its line.
func readConfigurationFile<Root: ConfigurationRoot>(
    _ path: String, _ inputs: ConfigurationInputs, _ table: SettingsTableOf<Root>
) throws(ConfigurationError) -> ConfigurationDraftOf<Root> {
    let bytes: [UInt8]
    do {
        bytes = try inputs.readFile(path)
    } catch {
        throw ConfigurationError("open \(path): \(error.reason)", exitCode: error.mayPass ? defaultDiskFailureExitCode : 1)
    }
    var reader = FileReader(path: path, table: table)
    reader.draft.configuration.configurationFile = path
    do {
        guard let root = try YAMLNode.parse(bytes), !root.isNull else { return reader.draft }
        try reader.readSection(root, prefix: "")
    } catch {
        if let line = lineOfVariable(bytes) {
            throw ConfigurationError(
                "\(path):\(line): these are environment variables, not YAML; write NAME: VALUE with flag names, or omit "
                    + "--config-file and load the file into the environment, for example with systemd's EnvironmentFile=")
        }
        throw ConfigurationError("\(path):\(error.line): \(error.reason)")
    }
    return reader.draft
}

/// Where a file that cannot be read begins with `NAME=VALUE`, as environment files do.
private func lineOfVariable(_ bytes: [UInt8]) -> Int? {
    let lines = ((try? TextLines.lines(bytes)) ?? []).map { TextLines.trimmed($0) }
    guard let first = lines.firstIndex(where: { !$0.isEmpty && !$0.hasPrefix("#") }) else { return nil }
    let text = lines[first].hasPrefix("export ") ? lines[first].dropFirst(7) : lines[first][...]
    let name = text.prefix { $0 != "=" }
    let isName = !name.isEmpty && name.count < text.count && name.utf8.allSatisfy { isLetterOfVariable($0) }
    return isName ? first + 1 : nil
}

private func isLetterOfVariable(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "0")...UInt8(ascii: "9"), UInt8(ascii: "_"): true
    default: false
    }
}

private enum IgnoredKey {
    static let misplaced = "misplaced configuration file key has no effect"
    static let unknown = "ignoring unknown configuration file key"
}

extension [ConfigurationNotice] {
    /// A line for each, with its place and the likely mistake.
    var ignoredKeys: [String] {
        filter { [IgnoredKey.misplaced, IgnoredKey.unknown].contains($0.message) }.map { notice in
            func field(_ name: String) -> String? { notice.fields.first { $0.name == name }?.value }
            let hint = field("hint") ?? field("did-you-mean").map { "did you mean \($0)?" } ?? "unknown key"
            return "\(field("path") ?? ""):\(field("line") ?? ""): \(field("key") ?? "") was ignored: \(hint)"
        }
    }
}

extension ConfigurationError {
    /// Adds a line for each key of the file that was ignored. Such a key is often the cause, and no log exists yet to warn about it.
    func naming(_ notices: [ConfigurationNotice]) -> ConfigurationError {
        let lines: [String] = notices.ignoredKeys
        return lines.isEmpty ? self : ConfigurationError(([message] + lines).joined(separator: "\n"), exitCode: exitCode)
    }
}

private struct FileReader<Root: ConfigurationRoot> {
    let path: String
    let table: SettingsTableOf<Root>
    var draft = ConfigurationDraftOf<Root>()
    private var linesOfKeys: [String: Int] = [:]

    init(path: String, table: SettingsTableOf<Root>) {
        self.path = path
        self.table = table
    }

    /// Reads the keys of one mapping. `prefix` is the section's path with a slash at the end, or empty.
    mutating func readSection(_ node: YAMLNode, prefix: String) throws(YAMLProblem) {
        guard case .mapping(let entries, _) = node else {
            let place = prefix.isEmpty ? "the file" : String(prefix.dropLast())
            throw YAMLProblem(line: node.line, reason: "\(place) must be a mapping")
        }
        for entry in entries {
            let key = prefix + entry.key
            if let earlier = linesOfKeys.updateValue(entry.keyLine, forKey: key.lowercased()) {
                warn(entry.keyLine, "duplicate key; using the later value", key, ("earlier-line", String(earlier)))
            }
            if entry.value.isNull { continue }
            if let setting = table.fileKey(key) {
                try read(setting, entry.value, key)
            } else if table.isFileSection(key) {
                try readSection(entry.value, prefix: key + "/")
            } else if let setting = table.flag(entry.key), prefix.isEmpty {
                let places = setting.fileKeys.map { $0.split(separator: "/").joined(separator: ": ") }
                let hint = places.isEmpty ? "cannot be set in a file" : "expected under " + places.joined(separator: " or ")
                warn(entry.keyLine, IgnoredKey.misplaced, key, ("hint", hint))
            } else {
                let meant = prefix.isEmpty ? Suggestion.nearest(to: key, among: table.topFileKeys) : nil
                warn(entry.keyLine, IgnoredKey.unknown, key, meant.map { ("did-you-mean", $0) })
            }
        }
    }

    private mutating func warn(_ line: Int, _ message: String, _ key: String, _ more: (String, String)? = nil) {
        let fields = [("path", path), ("line", String(line)), ("key", key)] + (more.map { [$0] } ?? [])
        draft.notices.append(.warning(message, fields))
    }

    private mutating func read(_ setting: SettingOf<Root>, _ node: YAMLNode, _ key: String) throws(YAMLProblem) {
        let text: String
        switch node {
        case .scalar(let scalar, let isPlain, let line):
            text = try Self.flagText(scalar, isPlain, setting, line, key)
        case .sequence(let items, _):
            guard setting.target.syntax == .list else {
                throw YAMLProblem(line: node.line, reason: "\(key): a single value is expected, not a list")
            }
            var words: [String] = []
            for item in items {
                guard case .scalar(let word, _, _) = item else {
                    throw YAMLProblem(line: item.line, reason: "\(key): a list of single values is expected")
                }
                words.append(word)
            }
            text = words.joined(separator: ",")
        case .mapping:
            guard let sectionText = setting.target.sectionText else {
                throw YAMLProblem(line: node.line, reason: "\(key): a value is expected, not a mapping")
            }
            text = try sectionText(node)
        }
        do {
            try draft.set(setting, text)
        } catch {
            throw YAMLProblem(
                line: node.line,
                reason:
                    "invalid value \(GoText.quoted(text.argumentBytes)) for \(key): \(error.reason) (allowed: \(setting.target.allowed))"
            )
        }
    }

    /// The text a flag would have been given for the same value.
    private static func flagText(
        _ scalar: String, _ isPlain: Bool, _ setting: SettingOf<Root>, _ line: Int, _ key: String
    ) throws(YAMLProblem) -> String {
        // Quoted or not: templates that write numbers so put quotes around them, too.
        if setting.target.syntax == .number || setting.target.mayBeNumber { return NumberText.wholeNumber(scalar) ?? scalar }
        guard isPlain else { return scalar }
        if let quote = scalar.first, "\u{201C}\u{201D}\u{201E}\u{2018}\u{2019}\u{201A}\u{AB}\u{BB}".contains(quote) {
            throw YAMLProblem(line: line, reason: "\(key): \(quote) is not a YAML quotation mark; use \" or '")
        }
        switch setting.target.syntax {
        case .duration:
            // A bare number is nanoseconds; a flag would demand the unit.
            let number = NumberText.wholeNumber(scalar) ?? scalar
            return (try? NumberText.signed(number)) == nil ? scalar : number + "ns"
        case .truth:
            switch scalar.lowercased() {
            case "y", "yes", "on": return "true"
            case "n", "no", "off": return "false"
            default: return scalar
            }
        default:
            return scalar
        }
    }
}

/// Defaults that a file takes back. Unlike flags, a file with `listen-client-urls` alone keeps the default advertised URLs.
func applyFileRules(_ draft: inout ConfigurationDraft) {
    let discovery = draft.configuration.discovery
    let untouched = MemberConfiguration().initialCluster
    if !discovery.url.isEmpty || !discovery.srvDomain.isEmpty || !discovery.endpoints.isEmpty,
        draft.configuration.initialCluster == untouched
    {
        draft.configuration.initialCluster = ""
    }
    if draft.configuration.selfSignedCertificateYears == 0 { draft.configuration.selfSignedCertificateYears = 1 }
}
