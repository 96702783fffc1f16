import Bytes
import CommandLine

typealias ConfigurationDraft = ConfigurationDraftOf<MemberConfiguration>

/// A configuration while settings are being put into it, with what was set by which name.
struct ConfigurationDraftOf<Root: ConfigurationRoot> {
    var configuration = Root()
    /// Names as given, older ones included, in the order in which they were first set.
    private(set) var given: [String] = []
    /// Feature gates that an older flag set, by the flag's name, and the gate list named as well.
    private(set) var gatesNamedTwice: [String: Feature] = [:]
    var notices: [ConfigurationNotice] = []

    /// Names of settings that keep no value and were given another one than their default.
    private var unkept: [String] = []

    /// Sets one value and remembers that it was set. `argument` is a string of `ArgumentBytes`.
    mutating func set(_ setting: SettingOf<Root>, _ argument: String) throws(ValueProblem) {
        let text = setting.target.takesBytes ? argument : String(decoding: argument.argumentBytes, as: UTF8.self)
        try setting.target.write(&configuration, text)
        if setting.target.keepsNothing, text != setting.target.read(configuration), !unkept.contains(setting.name) {
            unkept.append(setting.name)
        }
        noteGates(setting, text)
        if !given.contains(setting.name) { given.append(setting.name) }
    }

    func isGiven(_ name: String) -> Bool { given.contains(name) }

    /// The settings whose value is not the default.
    func changedSettings(_ table: SettingsTableOf<Root>) -> [SettingOf<Root>] {
        let untouched = Root()
        return table.settings.filter { $0.target.read(configuration) != $0.target.read(untouched) }
            + unkept.compactMap { table.setting(named: $0) }
    }

    /// Rejects all unsupported settings in one error, and warns about those that have no effect.
    mutating func checkEffects(_ requested: [(effect: SettingEffect, name: String)]) throws(ConfigurationError) {
        var refused: [String] = []
        var ineffective: [ConfigurationNotice] = []
        for (effect, name) in requested {
            switch effect {
            case .notSupportedYet(let message): refused.append("\(name): \(message)")
            case .removed(let message) where configuration.configurationFile.isEmpty: refused.append("\(name): \(message)")
            case .acceptedWithoutEffect(let reason), .removed(let reason):
                ineffective.append(.warning("setting has no effect", ("setting", name), ("reason", reason)))
            case .supported, .deprecatedAlias, .ignoredByEtcd: break
            }
        }
        guard refused.isEmpty else { throw ConfigurationError(refused.joined(separator: "\n")) }
        notices += ineffective
    }

    private var gatesOfOlderFlags: [String: Feature] = [:]
    private var gatesOfList: Set<Feature> = []

    private mutating func noteGates(_ setting: SettingOf<Root>, _ text: String) {
        if setting.name == "feature-gates" {
            for part in text.split(separator: ",") {
                if let feature = Feature(rawValue: TextLines.trimmed(part.prefix { $0 != "=" })) { gatesOfList.insert(feature) }
            }
        } else if let feature = setting.target.feature {
            gatesOfOlderFlags[setting.name] = feature
        }
        gatesNamedTwice = gatesOfOlderFlags.filter { gatesOfList.contains($0.value) }
    }
}
