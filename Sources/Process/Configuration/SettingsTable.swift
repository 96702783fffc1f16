import CommandLine

/// The settings of a member.
typealias SettingsTable = SettingsTableOf<MemberConfiguration>

/// The one table of settings of one half of the program. It is built when a configuration is read and can be forgotten afterwards.
public struct SettingsTableOf<Root: ConfigurationRoot>: Sendable {
    /// In the order of the help text.
    let settings: [SettingOf<Root>]
    private let byName: [String: Int]
    private let byFileKey: [String: Int]

    init(_ settings: [SettingOf<Root>]) {
        self.settings = settings
        var byName: [String: Int] = [:]
        var byFileKey: [String: Int] = [:]
        for (index, setting) in settings.enumerated() {
            precondition(byName.updateValue(index, forKey: setting.name) == nil, "two settings are called \(setting.name)")
            for key in setting.fileKeys {
                precondition(byFileKey.updateValue(index, forKey: key) == nil, "two settings have the file key \(key)")
            }
        }
        self.byName = byName
        self.byFileKey = byFileKey
    }

    /// The setting behind a flag of that name, without dashes.
    func flag(_ name: String) -> SettingOf<Root>? {
        guard let setting = byName[name].map({ settings[$0] }), !setting.isFileOnly else { return nil }
        return setting
    }

    /// The setting that a name stands for, whether a flag sets it or a file only.
    func setting(named name: String) -> SettingOf<Root>? { byName[name].map { settings[$0] } }

    /// The setting behind a key of a configuration file, sections separated by slashes. etcd's decoder does not look at case.
    func fileKey(_ path: String) -> SettingOf<Root>? {
        if let index = byFileKey[path] { return settings[index] }
        return byFileKey[path.lowercased()].map { settings[$0] }
    }

    /// Whether a file key of that path leads to keys below it.
    func isFileSection(_ path: String) -> Bool {
        let prefix = path.lowercased() + "/"
        return byFileKey.keys.contains { $0.hasPrefix(prefix) }
    }

    /// Every key that a file may have at its top, sections by their names.
    var topFileKeys: [String] { Set(byFileKey.keys.map { String($0.prefix { $0 != "/" }) }).sorted() }

    /// Flags in the order in which Go visits them: by name.
    var flagsByName: [SettingOf<Root>] {
        settings.filter { !$0.isFileOnly }.sorted { $0.name.utf8.lexicographicallyPrecedes($1.name.utf8) }
    }

    /// Without older names.
    var current: [SettingOf<Root>] { settings.filter { canonical($0).name == $0.name } }

    public var secretNames: [String] { settings.filter(\.traits.isSecret).map(\.name) }

    /// nil for an unknown name.
    public func traits(of name: String) -> SettingTraits? { setting(named: name).map { canonical($0).traits } }

    /// The newer setting that an older name stands for, or the setting itself.
    func canonical(_ setting: SettingOf<Root>) -> SettingOf<Root> {
        if case .deprecatedAlias(let successor) = setting.effect, let found = byName[successor] { return settings[found] }
        return setting
    }
}

extension MemberConfiguration {
    public static var table: SettingsTableOf<MemberConfiguration> { SettingsTable() }
}

extension ProxyConfiguration {
    public static var table: SettingsTableOf<ProxyConfiguration> { SettingsTableOf(ProxySettings.rows) }
}

extension SettingsTableOf where Root == MemberConfiguration {
    init() {
        let current = MemberRows.rows + ClusteringRows.rows + SecurityRows.rows + OperationRows.rows
        self.init(current + Self.requests + PastSettings.rows(current))
    }

    /// Flags that ask for something else than running a member.
    private static var requests: [Setting] {
        [Setting("version", scope: .host, .member, .request, .all, file: [], "Print the version and exit.")]
    }
}
