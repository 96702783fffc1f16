extension MemberConfiguration {
    /// The settings that differ from their defaults, by flag name. Secrets are included.
    public var changedValues: [String: String] { SettingsTable().changedValues(of: self) }
}

extension ProxyConfiguration {
    /// The settings that differ from their defaults, by flag name. Secrets are included.
    public var changedValues: [String: String] { SettingsTableOf(ProxySettings.rows).changedValues(of: self) }
}

extension SettingsTableOf {
    fileprivate func changedValues(of configuration: Root) -> [String: String] {
        let defaults: Root = Root()
        var values: [String: String] = [:]
        for setting in settings.map(canonical) {
            let value: String = setting.target.read(configuration)
            if value != setting.target.read(defaults) { values[setting.name] = value }
        }
        return values
    }
}
