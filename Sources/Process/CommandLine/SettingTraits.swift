/// Who owns a setting of the member, the proxy or the backup service, and how it may be handled.
public struct SettingTraits: Equatable, Sendable {
    public enum Scope: String, Sendable {
        /// The operator chooses it for one host.
        case host
        /// The operator chooses it for all members. `join` copies it, and backups carry it.
        case cluster
        /// `init` and `join` write it, or remove it.
        case generated
    }

    /// What applies a changed value.
    public enum Timing: String, Sendable {
        case reload, restart
        case firstStart = "first start"
    }

    /// What members report of the value, so that `quorate status` can compare them.
    public enum Comparison: Sendable { case nothing, value, digest, presence }

    public let scope: Scope
    public private(set) var comparison: Comparison = .nothing
    public private(set) var timing: Timing = .restart
    /// The value is never logged, reported, copied or stored with backups.
    public private(set) var isSecret: Bool = false
    /// `init` and `join` supply a value unless the operator has chosen one.
    public private(set) var isPreset: Bool = false

    public static let host: SettingTraits = SettingTraits(scope: .host)
    public static let cluster: SettingTraits = SettingTraits(scope: .cluster, comparison: .value)
    public static let generated: SettingTraits = SettingTraits(scope: .generated)
    /// Never copied, but a difference between members is reported.
    public static let unsafe: SettingTraits = SettingTraits(scope: .host, comparison: .value)

    public var reloadable: SettingTraits { with { $0.timing = .reload } }
    public var firstStart: SettingTraits { with { $0.timing = .firstStart } }
    public var secret: SettingTraits { with { $0.isSecret = true } }
    public var preset: SettingTraits { with { $0.isPreset = true } }
    public func comparing(_ comparison: Comparison) -> SettingTraits { with { $0.comparison = comparison } }

    /// Whether the value may leave its host.
    public var isShared: Bool { scope == .cluster && !isSecret }

    private func with(_ change: (inout SettingTraits) -> Void) -> SettingTraits {
        var traits: SettingTraits = self
        change(&traits)
        return traits
    }
}
