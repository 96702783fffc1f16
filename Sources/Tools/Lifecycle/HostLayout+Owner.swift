import Backup
import Configuration
import LinuxHost

extension HostLayout {
    /// The member with this data directory. Its configuration is that of the unit, or lies beside the directory as after `--dir`.
    static func owner(ofDataDirectory directory: String) -> (layout: HostLayout, member: MemberConfiguration)? {
        guard let path = try? absolute(directory) else { return nil }
        for root in [nil, LinuxDisk().parent(of: path)] {
            guard let layout = try? HostLayout(directory: root), let member = try? layout.member(),
                (try? absolute(member.dataDirectory)) == path
            else { continue }
            return (layout, member)
        }
        return nil
    }
}

extension MemberConfiguration {
    /// nil unless a configuration on this host names the directory.
    public static func owning(dataDirectory: String) -> MemberConfiguration? {
        HostLayout.owner(ofDataDirectory: dataDirectory)?.member
    }
}

extension BackupLocation {
    /// The backups at `url`, or else those of the member with this data directory; nil if it has no backup settings.
    public static func forMember(dataDirectory: String, url: String?, identity: String?) -> BackupLocation? {
        let layout: HostLayout? = HostLayout.owner(ofDataDirectory: dataDirectory)?.layout
        guard url != nil || layout?.backups != nil else { return nil }
        return BackupLocation(url: url, identity: identity, configurationFile: layout.map(\.backupSettingsFile) ?? "/dev/null")
    }
}
