import Configuration
import Daemon
import Discovery
import Host
import LinuxHost
import Member
import Records
import Telemetry
import WAL

/// Finds the members of a new cluster through DNS or a discovery service.
public enum ClusterLookup {
    /// How long the name servers may take in all. What is still asked then ends with the process.
    private static let lookupLimit = Instant.Span.seconds(60)

    /// The configuration with the members that DNS or a discovery service names, where it says to look there and the directory holds no log yet: one that has
    /// served knows its cluster. Call it before there are threads; it waits for name servers.
    public static func completing(
        _ configuration: MemberConfiguration, _ log: Log
    ) throws(ConfigurationError) -> MemberConfiguration {
        let discovery = configuration.discovery
        if !knowsCluster(configuration) { try configuration.refuseV2Discovery() }
        if !discovery.endpoints.isEmpty, configuration.initialClusterState == .new, !knowsCluster(configuration) {
            log.info("Bootstrapping cluster using v3 discovery.")
            var found = configuration
            try found.takeRegistered(members: try DiscoveryServiceLookup(configuration, log).founders())
            return found
        }
        guard !discovery.srvDomain.isEmpty, !knowsCluster(configuration) else { return configuration }
        guard let findings = look(configuration) else {
            throw ConfigurationError(
                "error setting up initial cluster: --discovery-srv: the name servers did not respond for "
                    + "\(discovery.srvDomain) within \(Int(lookupLimit.seconds)) s", exitCode: ExitCode.unavailable)
        }
        for finding in findings {
            log.info(
                "get cluster for \(finding.service) SRV",
                [
                    "service-scheme": .string(finding.scheme), "service-name": .string(finding.service),
                    "server-name": .string(configuration.name), "discovery-srv": .string(discovery.srvDomain),
                    "advertise-peer-urls": .strings(configuration.initialAdvertisePeerURLs.map(\.description)),
                    "found-cluster": .strings(finding.members), "error": .string(finding.problem ?? ""),
                ])
        }
        let members = findings.flatMap(\.members)
        guard !members.isEmpty else {
            throw ConfigurationError(
                "error setting up initial cluster: " + findings.compactMap(\.problem).joined(separator: "; "),
                exitCode: ExitCode.unavailable)
        }
        for member in members { log.info("got bootstrap from DNS for etcd-server", ["node": .string(member)]) }
        var found = configuration
        try found.takeDiscovered(members: members)
        return found
    }

    /// From its log, or from the record that `quorate repair` left. The start reports a directory that cannot be read.
    private static func knowsCluster(_ configuration: MemberConfiguration) -> Bool {
        let disk = LinuxDisk()
        return (try? WriteAheadLog.exists(disk, configuration.effectiveWALDirectory)) != false
            || (try? disk.exists(ReplacementRecord.path(in: DataDirectory(configuration.dataDirectory)))) != false
    }

    /// nil when that takes too long.
    private static func look(_ configuration: MemberConfiguration) -> [ClusterDiscovery.Finding]? {
        DaemonThread.run("names", within: lookupLimit) {
            var discovery = ClusterDiscovery(
                domain: configuration.discovery.srvDomain, suffix: configuration.discovery.srvServiceName,
                name: configuration.name, advertised: configuration.initialAdvertisePeerURLs.map { .init($0) })
            var random = SeededRandom(seed: SystemRandom.number())
            return discovery.find(in: SystemNameService(), using: &random)
        }
    }
}

extension ClusterDiscovery.Advertised {
    fileprivate init(_ url: EndpointURL) {
        self.init(scheme: url.scheme.rawValue, host: url.host, port: url.port)
    }
}
