import Configuration

/// Warns of the operator's settings that a generated file does not have.
enum DroppedSettings {
    /// The files in `packaging/etc`, whose settings the operator has not chosen.
    private static let packagedMember: [String] = [
        "--name=member-1", "--data-dir=/var/lib/quorate/member", "--listen-client-urls=http://127.0.0.1:2379",
        "--advertise-client-urls=http://127.0.0.1:2379", "--listen-peer-urls=http://127.0.0.1:2380",
        "--initial-advertise-peer-urls=http://127.0.0.1:2380", "--log-outputs=systemd/journal",
    ]
    private static let packagedProxy: [String] = [
        "--listen-client-urls=http://127.0.0.1:23790", "--endpoints=127.0.0.1:2379", "--data-dir=/var/lib/quorate/proxy",
        "--log-outputs=systemd/journal",
    ]

    static func warn(in file: String, replacedBy new: MemberConfiguration?) {
        guard let new, let old = try? MemberConfiguration.read(["--config-file", file], environment: [:]),
            let packaged = try? MemberConfiguration.read(packagedMember, environment: [:])
        else { return }
        let chosen: Set<String> = Set(old.explicitSettings).intersection(settingsThatDiffer(old, packaged))
        let dropped: [String] = settingsThatDiffer(old, new).filter { chosen.contains($0) && !$0.hasPrefix("initial-cluster") }
        warn(dropped, file)
        if dropped.contains("client-crl-file"), new.clientSecurity.revocationListFile.isEmpty {
            Progress.warn("revoked clients are accepted until you set client-crl-file again")
        }
    }

    static func warn(in file: String, replacedBy new: ProxyConfiguration?) {
        guard let new, let old = try? ProxyConfiguration.read(["--config-file", file], environment: [:]),
            let packaged = try? ProxyConfiguration.read(packagedProxy, environment: [:])
        else { return }
        let chosen: Set<String> = Set(settingsThatDiffer(old, packaged)).intersection(
            settingsThatDiffer(old, ProxyConfiguration()))
        warn(settingsThatDiffer(old, new).filter { chosen.contains($0) && $0 != "endpoints" }, file)
    }

    private static func warn(_ names: [String], _ file: String) {
        let names: [String] = names.filter { $0 != "config-file" }
        if !names.isEmpty { Progress.warn("these settings of \(file) were not copied: \(names.joined(separator: ", "))") }
    }
}
