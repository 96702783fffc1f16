import CommandLine
import Configuration
import Records
import StateMachine

/// The member and the cluster that the flags of a restore describe.
public struct RestoredMember {
    public let name: String
    public let directory: DataDirectory
    public let founders: [MemberRecord]

    /// The flags are a member's own, so a member's configuration checks them.
    public init(_ values: [String: String]) throws(CommandFailure) {
        name = values["name"] ?? "default"
        let everyone = "default=http://localhost:2380"
        // A member of another name would be taken for the only one of its cluster.
        if values["initial-cluster"] ?? everyone == everyone, name != "default" {
            throw CommandFailure("couldn't find local name \"\(name)\" in the initial cluster configuration")
        }
        let path = values["data-dir"] ?? ""
        var flags = [
            "--name", name, "--data-dir", path.isEmpty ? name + ".etcd" : path,
            "--initial-cluster", values["initial-cluster"] ?? everyone,
            "--initial-advertise-peer-urls", values["initial-advertise-peer-urls"] ?? "http://localhost:2380",
        ]
        if let token = values["initial-cluster-token"] { flags += ["--initial-cluster-token", token] }
        do throws(ConfigurationError) {
            guard let configuration = try MemberConfiguration.read(flags, environment: [:]) else {
                throw ConfigurationError("these flags do not describe a member")
            }
            let named = try configuration.verifyBootstrap { _ in nil }
                .map { NamedMember(name: $0.name, peerURLs: $0.peerURLs.map(\.description)) }
            founders = Bootstrap.founders(named, token: configuration.initialClusterToken)
            directory = DataDirectory(configuration.dataDirectory, walPath: values["wal-dir"].flatMap { $0.isEmpty ? nil : $0 })
        } catch {
            throw CommandFailure(error.message)
        }
    }
}
