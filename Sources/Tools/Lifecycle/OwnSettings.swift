import CommandLine
import Configuration
import Daemon
import LinuxHost

/// The operator's settings in the configuration file that `init` or `join` finds.
struct OwnSettings<Root: ConfigurationRoot> {
    /// Empty if the file is missing, or has only the package's example.
    let file: SettingsFile<Root>
    /// Without the example's values.
    let chosen: [String: String]

    /// The values in `packaging/etc`.
    private static var example: [String: String] {
        guard Root.self == MemberConfiguration.self else {
            return [
                "listen-client-urls": "http://127.0.0.1:23790", "endpoints": "127.0.0.1:2379",
                "data-dir": "/var/lib/quorate/proxy",
                "log-outputs": "systemd/journal",
            ]
        }
        return [
            "name": "member-1", "data-dir": "/var/lib/quorate/member", "listen-client-urls": "http://127.0.0.1:2379",
            "advertise-client-urls": "http://127.0.0.1:2379", "listen-peer-urls": "http://127.0.0.1:2380",
            "initial-advertise-peer-urls": "http://127.0.0.1:2380", "initial-cluster": "member-1=http://127.0.0.1:2380",
            "initial-cluster-state": "new", "initial-cluster-token": "etcd-cluster", "ready-when": "quorum",
            "log-outputs": "systemd/journal",
        ]
    }

    init(_ path: String) throws {
        let bytes: [UInt8] = try SmallFile.contentsIfPresent(path) ?? []
        let found: SettingsFile<Root>
        do { found = try SettingsFile(bytes, path: path) } catch {
            throw CommandFailure("\(error.message)\nCorrect that file, or delete it to do without its settings")
        }
        chosen = found.values.filter { Self.example[$0.key] != $0.value }
        file = chosen.isEmpty && !found.values.isEmpty && found.ignoredKeys.isEmpty ? try SettingsFile([], path: path) : found
    }

    func conflict(_ reason: String) -> CommandFailure { CommandFailure("the settings in \(file.path) cannot be kept: \(reason)") }

    func requireLocal(_ urls: [EndpointURL], of setting: String) throws {
        guard let lost = urls.first(where: { LostAddress.isLost($0.host) }) else { return }
        throw conflict("\(setting) has \(lost.host), which is not an address of this host")
    }

    /// Names the settings that the new file keeps, and those that it does not.
    /// - Parameter copy: where the old file is now.
    func report(after text: String, copy: String) throws {
        let new: [String: String] = try SettingsFile<Root>(Array(text.utf8), path: file.path).values
        let table: SettingsTableOf<Root> = Root.table
        let names: [String] = chosen.keys.filter { !$0.hasPrefix("initial-cluster") && $0 != "endpoints" }.sorted()
        let kept: [String] = names.filter { new[$0] == chosen[$0] && table.traits(of: $0)?.scope != .generated }
        let replaced: [String] = names.filter { new[$0] != chosen[$0] }
        file.ignoredKeys.forEach(Progress.warn)
        if !kept.isEmpty { Progress.note("Kept this host's settings: \(kept.joined(separator: ", ")).") }
        if !replaced.isEmpty { Progress.warn("these settings of \(copy) were not copied: \(replaced.joined(separator: ", "))") }
        if replaced.contains("client-crl-file"), new["client-crl-file"] == nil {
            Progress.warn("revoked clients are accepted until you set client-crl-file again")
        }
    }
}
