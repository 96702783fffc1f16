import CommandLine

/// Rows about how the member finds and joins its cluster.
enum ClusteringRows {
    static var rows: [Setting] { membership + discovery + discoveryDetails }

    private static var membership: [Setting] {
        [
            Setting(
                "initial-advertise-peer-urls", scope: .generated, .clustering, .urls(\.initialAdvertisePeerURLs), .all,
                "URLs that other members use to reach this member."),
            Setting(
                "advertise-client-urls", scope: .generated, .clustering, .urls(\.advertiseClientURLs), .all,
                "URLs that clients use to reach this member; required with --listen-client-urls."),
            Setting(
                "initial-cluster", scope: .generated.firstStart, .clustering,
                .text(\.initialCluster, allowed: "NAME=URL, separated by commas"), .all,
                "Members at bootstrap, as NAME=URL,NAME=URL; ignored after the first start."),
            Setting(
                "initial-cluster-state", scope: .generated.firstStart, .clustering, .choice(\.initialClusterState), .all,
                "\"new\" to bootstrap a cluster, \"existing\" to join one; ignored after the first start."),
            Setting(
                "initial-cluster-token", scope: .generated.firstStart, .clustering, .text(\.initialClusterToken), .all,
                "Token that distinguishes this cluster from others with the same peer URLs."),
            Setting(
                "strict-reconfig-check", scope: .unsafe, .clustering, .truth(\.strictReconfigurationCheck), .all,
                "Reject membership changes that would lose quorum."),
            Setting(
                "pre-vote", scope: .cluster, .clustering, .truth(\.preVote), .all,
                "Run a pre-vote before each election, so that a partitioned member does not disrupt the leader."),
            Setting(
                "auto-compaction-mode", scope: .cluster, .clustering,
                .text(\.autoCompactionMode, allowed: "\"periodic\" or \"revision\""), .all,
                "Unit of --auto-compaction-retention: \"periodic\" for time, \"revision\" for revisions."),
            Setting(
                "auto-compaction-retention", scope: .cluster, .clustering,
                .textOrNumber(\.autoCompactionRetention).meaning(\.autoCompaction), .all,
                "History to keep: a duration (a bare number means hours) or a number of revisions; 0 disables auto-compaction."),
            Setting(
                "max-learners", scope: .cluster, .clustering, .signed(\.maxLearners), .since36,
                "Maximum number of learners in the cluster."),
        ]
    }

    private static var discovery: [Setting] {
        [
            Setting(
                "discovery", scope: .generated.firstStart.secret, .clustering, .text(\.discovery.url), .until36,
                Support.discovery, "URL of a v2 discovery service."),
            Setting(
                "discovery-proxy", scope: .generated.firstStart.secret, .clustering, .text(\.discovery.proxy), .until36,
                Support.discoveryDetail,
                "HTTP proxy for reaching the v2 discovery service."),
            Setting(
                "discovery-fallback", scope: .generated.firstStart, .clustering, .words(\.discovery.fallback, ["exit", "proxy"]),
                .all, Support.discoveryDetail,
                "Action when discovery fails; only \"exit\" is supported."),
            Setting(
                "discovery-srv", scope: .generated.firstStart, .clustering, .text(\.discovery.srvDomain), .all,
                "Domain whose DNS SRV records list the members."),
            Setting(
                "discovery-srv-name", scope: .generated.firstStart, .clustering, .text(\.discovery.srvServiceName), .all,
                "Suffix of the SRV service name."),
            Setting(
                "discovery-token", scope: .generated.firstStart.secret, .clustering, .textInKey(\.discovery.token), .since36,
                .supported,
                file: ["discovery-config/token"], "Token of this cluster in the v3 discovery service."),
            Setting(
                "discovery-endpoints", scope: .generated.firstStart, .clustering, .set(\.discovery.endpoints), .since36,
                .supported,
                file: ["discovery-config/client/endpoints"], "Endpoints of a v3 discovery service."),
        ]
    }

    private static var discoveryDetails: [Setting] {
        func row(
            _ name: String, _ target: SettingTarget, _ key: String, secret: Bool = false, _ help: String
        ) -> Setting {
            Setting(
                name, scope: secret ? .generated.firstStart.secret : .generated.firstStart, .clustering, target, .since36,
                .supported, file: ["discovery-config/client/" + key],
                "Discovery service: " + help)
        }
        return [
            row("discovery-dial-timeout", .duration(\.discovery.dialTimeout), "dial-timeout", "connection timeout."),
            row("discovery-request-timeout", .duration(\.discovery.requestTimeout), "request-timeout", "request timeout."),
            row(
                "discovery-keepalive-time", .duration(\.discovery.keepAliveTime), "keepalive-time",
                "idle time before a keepalive ping."),
            row(
                "discovery-keepalive-timeout", .duration(\.discovery.keepAliveTimeout), "keepalive-timeout",
                "keepalive ping timeout."),
            row(
                "discovery-insecure-transport", .truth(\.discovery.insecureTransport), "secure/insecure-transport",
                "connect without TLS."),
            row(
                "discovery-insecure-skip-tls-verify", .truth(\.discovery.insecureSkipVerify), "secure/insecure-skip-tls-verify",
                "do not verify the server certificate; for testing only."),
            row("discovery-cert", .text(\.discovery.certificateFile), "secure/cert", "TLS client certificate file."),
            row("discovery-key", .text(\.discovery.keyFile), "secure/key", "private key file of the client certificate."),
            row("discovery-cacert", .text(\.discovery.authorityFile), "secure/cacert", "trusted CA file."),
            row("discovery-user", .text(\.discovery.user), "auth/username", secret: true, "user, or user:password."),
            row("discovery-password", .text(\.discovery.password), "auth/password", secret: true, "password."),
            row(
                "discovery-config/client/secure/server-name", .text(\.discovery.serverName), "secure/server-name",
                "server name to verify."),
            row(
                "discovery-config/client/max-request-bytes", .signed(\.discovery.maxRequestBytes), "max-request-bytes",
                "maximum request size."),
            row(
                "discovery-config/client/max-recv-bytes", .signed(\.discovery.maxReceiveBytes), "max-recv-bytes",
                "maximum response size."),
        ]
    }
}
