import Bytes
import CommandLine

/// A configuration file that `init` or `join` finds on a host. It may be incomplete, or be that of another host.
public struct SettingsFile<Root: ConfigurationRoot> {
    /// By flag name, in the order in which new keys are written.
    public typealias Values = [(name: String, value: String)]

    public let path: String
    /// Not validated, and without derived values.
    public let configuration: Root
    /// What the file sets, by the current names of the flags.
    public let values: [String: String]
    /// A warning for each key that is unknown or misplaced.
    public let ignoredKeys: [String]
    private let bytes: [UInt8]

    public init(_ bytes: [UInt8], path: String) throws(ConfigurationError) {
        let table: SettingsTableOf<Root> = Root.table
        let draft: ConfigurationDraftOf<Root> = try readConfigurationFile(path, .file(bytes, path: path), table)
        (self.bytes, self.path, configuration) = (bytes, path, draft.configuration)
        ignoredKeys = draft.notices.ignoredKeys
        values = draft.given.compactMap(table.setting).map(table.canonical).reduce(into: [:]) {
            $0[$1.name] = $1.target.read(draft.configuration)
        }
    }

    /// Whether this release knows the setting and can read the value.
    public static func accepts(_ name: String, _ value: String) -> Bool {
        var parsed: Root = Root()
        return (try? Root.table.setting(named: name)?.target.write(&parsed, value)) != nil
    }

    /// The file with this one value changed.
    public func edited(setting name: String, to value: String) throws(ConfigurationError) -> ConfigurationEditor {
        let generated: Values = values.filter { Root.table.traits(of: $0.key)?.scope == .generated }.map { ($0.key, $0.value) }
        return try edited(setting: generated + [(name, value)])
    }

    /// The file with these values, and without the other generated settings and the `dropped` ones. Everything else stays.
    /// A file that cannot be edited line by line, such as one in JSON, is rewritten in block style and loses its comments.
    public func edited(setting new: Values, dropping dropped: Set<String> = []) throws(ConfigurationError) -> ConfigurationEditor
    {
        let table: SettingsTableOf<Root> = Root.table
        var expected: [String: String] = values.filter {
            table.traits(of: $0.key)?.scope != .generated && !dropped.contains($0.key)
        }
        var changes: [(setting: SettingOf<Root>, value: String)] = []
        for (name, value) in new {
            var parsed: Root = Root()
            guard let setting = table.setting(named: name), (try? setting.target.write(&parsed, value)) != nil else {
                throw ConfigurationError("invalid value \(GoText.quoted(value)) for \(name)")
            }
            expected[name] = setting.target.read(parsed)
            if expected[name] != values[name] { changes.append((setting, value)) }
        }
        let removed: [SettingOf<Root>] = table.settings.filter { setting in
            let name: String = table.canonical(setting).name
            return expected[name] != values[name] && (expected[name] == nil || name != setting.name)
        }
        let block: [String] = (try? YAMLNode.parse(bytes))?.blockLines ?? []
        for form in [bytes, Array(block.joined(separator: "\n").utf8)] {
            guard var editor = try? ConfigurationEditor(form, path: path) else { continue }
            for (section, key) in removed.flatMap(\.fileKeys).map(Self.place) { editor.remove(key, in: section) }
            // In a new file, the sections come last.
            let isNested: (SettingOf<Root>) -> Bool = { $0.fileKeys.first?.contains("/") == true }
            for (setting, value) in changes.filter({ !isNested($0.setting) }) + changes.filter({ isNested($0.setting) }) {
                let (section, key): (String?, String) = Self.place(setting.fileKeys.first ?? setting.name)
                editor.set(key, lines: Self.lines(key, value, setting), in: section)
            }
            if (try? Self(Array(editor.text.utf8), path: path))?.values == expected { return editor }
        }
        throw ConfigurationError("cannot edit \(path): write each section only once")
    }

    /// A key that is nested more deeply stands for its whole subsection.
    private static func place(_ fileKey: String) -> (section: String?, key: String) {
        let (head, tail): (String, String?) = fileKey.cut(at: "/")
        return tail.map { (head, $0.cut(at: "/").head) } ?? (nil, head)
    }

    /// With the types that etcd's parser expects.
    private static func lines(_ key: String, _ value: String, _ setting: SettingOf<Root>) -> [String] {
        if setting.target.sectionText != nil, let limits = try? TenantLimits(parsing: value) { return limits.lines }
        switch setting.target.syntax {
        case .truth, .number: return ["\(key): \(value)"]
        case .duration: return ["\(key): " + ((try? DurationText.nanoseconds(value)).map { "\($0) # \(value)" } ?? value)]
        case .list where ["log-outputs", "cipher-suites", "allowed-cn", "allowed-hostname"].contains(key):
            return ["\(key): [" + splitCommas(value).map(ConfigurationEditor.scalar).joined(separator: ", ") + "]"]
        case .text where key == "initial-cluster-state": return ["\(key): \(value)"]
        case .text, .list: return [ConfigurationEditor.line(key, value)]
        }
    }
}
