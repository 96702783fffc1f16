import CommandLine

/// The settings of the member or the proxy, as help, manual pages and completion show them.
public struct SettingsDocumentation {
    private struct Entry {
        let flag: Flag
        let group: SettingGroup
        let effect: SettingEffect
        let help: String
    }

    private let entries: [Entry]
    private let titles: [(group: SettingGroup, title: String)]

    public static var member: SettingsDocumentation { SettingsDocumentation(SettingsTable()) }

    public static var proxy: SettingsDocumentation {
        SettingsDocumentation(
            SettingsTableOf(ProxySettings.rows),
            titles: [
                (.member, "Forwarding"), (.clustering, "Endpoints"), (.maintenance, "Health"),
                (.quorate, "Load balancing and limits"), (.security, "Security"), (.monitoring, "Monitoring"),
                (.logging, "Logging"),
            ])
    }

    public init(_ command: EtcdProxyCommand) { self.init(SettingsTableOf(EtcdProxySettings.rows(command))) }

    private init<Root>(
        _ table: SettingsTableOf<Root>,
        titles: [(group: SettingGroup, title: String)] = SettingGroup.allCases.map { ($0, $0.rawValue) }
    ) {
        let untouched = Root()
        self.titles = titles
        entries = table.settings.filter { !$0.isFileOnly }.map { setting in
            var flag = setting.flag
            flag.traits = table.canonical(setting).traits
            let value = setting.defaultText ?? setting.target.read(untouched)
            if !setting.releases.isEmpty, setting.releases != .all {
                flag.help += " (etcd \(setting.releases.names.joined(separator: ", ")))"
            }
            switch setting.effect {
            case .notSupportedYet(let message): flag.help += " Not supported: \(message)."
            case .acceptedWithoutEffect(let reason): flag.help += " No effect: \(reason)."
            case .supported, .deprecatedAlias, .ignoredByEtcd, .removed: break
            }
            let isBrief = setting.group == .deprecated && Root.self == MemberConfiguration.self
            let help = "  --\(flag.name)" + (isBrief ? "\n    \(setting.help)\n" : " '\(value)'\n    \(flag.help)\n")
            let keys = setting.fileKeys.filter { $0 != setting.name }
            if !keys.isEmpty { flag.help += " File key: \(keys.joined(separator: ", "))." }
            flag.setting = (setting.environmentVariable, value)
            let allowed = setting.target.allowed
            if allowed.hasPrefix("one of ") {
                flag.choices = allowed.dropFirst(7).split(separator: ",").map { String($0.filter { !" \"".contains($0) }) }
            }
            return Entry(flag: flag, group: setting.group, effect: setting.effect, help: help)
        }
    }

    /// The flags for `--help`, without headings.
    var flagList: String { entries.map(\.help).joined() }

    /// The flags for `--help`, by group.
    var help: String {
        titles.map { group, title in
            "\n\(title)\(group == .deprecated ? " (accepted with a warning)" : ""):\n"
                + entries.filter { $0.group == group }.map(\.help).joined()
        }.joined()
    }

    public var manual: [ManualSection] {
        let sections = titles.map { group, title in ManualSection(title, flags: entries.filter { $0.group == group }.map(\.flag))
        }
        let names = entries.filter { $0.effect.isIgnored }.map { "--" + $0.flag.name }.sorted().joined(separator: ", ")
        let ignored = ManualSection("Settings without effect", summary: "Accepted for compatibility: \(names).")
        return names.isEmpty ? sections : sections + [ignored]
    }

    /// The flags that completion offers. Older names work, but are not recommended.
    public var offeredFlags: [Flag] {
        entries.filter { $0.group != .deprecated && ($0.effect == .supported || $0.effect.isIgnored) }.map(\.flag)
    }
}

extension SettingEffect {
    fileprivate var isIgnored: Bool {
        if case .acceptedWithoutEffect = self { true } else { self == .ignoredByEtcd }
    }
}
