extension ConfigurationRoot {
    /// The settings that differ from their defaults, by flag name. Secrets are included.
    public var changedValues: [String: String] {
        Self.table.differences(Self(), self).reduce(into: [:]) { $0[$1.name] = $1.target.read(self) }
    }
}

extension SettingsTableOf {
    /// In the table's order.
    func differences(_ old: Root, _ new: Root) -> [SettingOf<Root>] {
        current.filter { $0.target.read(old) != $0.target.read(new) }
    }
}
