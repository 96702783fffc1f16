import Bytes
import Configuration
import LinuxHost
import Telemetry

/// The directories of a unit's `PrivateTmp=`, which systemd deletes when the unit stops.
public struct PrivateTmp {
    private let mounts: [Mount]

    public init(of process: String = "self") { mounts = Mount.all(of: process) }

    /// Only Quorate's own units refuse. Another unit, such as a CI runner's, may want temporary data, and etcd runs there.
    public func requireDurable(_ paths: [String]) throws(ConfigurationError) {
        for path in paths
        where ["member", "backup"].contains(where: { root(of: path)?.contains("-quorate-\($0).service-") == true }) {
            throw ConfigurationError(
                "\(path) is deleted when the unit stops, because of PrivateTmp=: use a directory outside /tmp and /var/tmp")
        }
    }

    public func warn(of paths: [String], _ log: Log) {
        for path in paths where root(of: path) != nil {
            log.warn("this path is deleted when the unit stops, because of PrivateTmp=", ["path": .string(path)])
        }
    }

    /// The host's directory, whose name contains the unit's; nil unless the path is private.
    private func root(of path: String) -> String? {
        guard !path.isEmpty else { return nil }
        let resolved: String = LinuxDisk().resolve(path)
        let mount: Mount? = mounts.reversed().filter { $0.contains(resolved) }.max { $0.point.count < $1.point.count }
        return mount.flatMap { $0.root.contains("/systemd-private-") ? $0.root : nil }
    }
}
