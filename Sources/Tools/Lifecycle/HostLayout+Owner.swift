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
