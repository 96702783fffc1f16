import CommandLine

/// Rows about this member itself.
enum MemberRows {
    static var rows: [Setting] { basics + backend + connections }

    private static var basics: [Setting] {
        [
            Setting(
                "name", scope: .generated, .member, .text(\.name), .all, "Name of this member; must be unique in the cluster."),
            Setting(
                "data-dir", scope: .host.preset, .member, .text(\.dataDirectory), .all, default: "${name}.etcd",
                "Directory that holds the member's data."),
            Setting(
                "wal-dir", scope: .host, .member, .text(\.walDirectory), .all,
                "WAL directory, for keeping the write-ahead log on a dedicated disk."),
            Setting(
                "config-file", scope: .host.preset, .member, .text(\.configurationFile), .all, file: [],
                "Read the configuration from this YAML file; all other flags and environment variables are ignored."),
            Setting(
                "snapshot-count", scope: .cluster, .member, .optionalUnsigned(\.snapshotCount), .all,
                default: "10000, or 100000 in etcd 3.5 mode",
                "Number of applied entries between snapshots."),
            Setting(
                "snapshot-catchup-entries", scope: .cluster, .member, .unsigned(\.snapshotCatchUpEntries), .since36,
                "Log entries retained for slow followers. Unless this is set, more are retained while a follower lacks them."),
            Setting(
                "heartbeat-interval", scope: .cluster, .member, .unsigned(\.heartbeatMilliseconds), .all,
                "Interval between leader heartbeats, in milliseconds."),
            Setting(
                "election-timeout", scope: .cluster, .member, .unsigned(\.electionMilliseconds), .all,
                "Time without a leader before an election, in milliseconds; at least 5 heartbeat intervals, at most 50000."),
            Setting(
                "initial-election-tick-advance", scope: .cluster, .member, .truth(\.initialElectionTickAdvance), .all,
                "Shorten the first election timeout after startup."),
            Setting(
                "max-snapshots", scope: .cluster, .member, .unsigned(\.maxSnapshotFiles), .all,
                "Snapshot files to keep; 0 keeps all. Deprecated in etcd 3.6."),
            Setting(
                "max-wals", scope: .cluster, .member, .unsigned(\.maxWALFiles), .all, "Closed WAL files to keep; 0 keeps all."),
            Setting(
                "max-txn-ops", scope: .cluster, .member, .unsigned(\.maxTransactionOperations), .all,
                "Maximum number of operations per transaction."),
            Setting(
                "max-request-bytes", scope: .cluster, .member, .unsigned(\.maxRequestBytes), .all,
                "Maximum size of a client request, in bytes."),
        ]
    }

    private static var backend: [Setting] {
        [
            Setting(
                "quota-backend-bytes", scope: .cluster, .member, .signed(\.quotaBackendBytes).meaning(\.effectiveQuotaBytes),
                .all,
                "Storage quota in bytes, above which only reads and deletes are served; 0 means 2 GiB, negative means no limit."
            ),
            Setting(
                "backend-bbolt-freelist-type", scope: .host, .member, .text(\.freeListType, allowed: "\"array\" or \"map\""),
                .since35,
                .acceptedWithoutEffect("the page file has only one freelist type"),
                "Data structure of etcd's in-memory freelist."),
            Setting(
                "backend-batch-interval", scope: .cluster, .member, .duration(\.backendBatchInterval), .all, default: "100ms",
                "Maximum time before applied changes are committed to the page file."),
            Setting(
                "backend-batch-limit", scope: .cluster, .member, .signed(\.backendBatchLimit), .all, default: "10000",
                "Maximum number of applied changes before a commit to the page file."),
            Setting(
                "memory-mlock", scope: .host, .member, .truth(\.memoryLock), .since36,
                "Lock the member's memory to prevent swapping."),
            Setting(
                "feature-gates", scope: .cluster, .member, .featureGates, .since36,
                "Enable or disable features, as NAME=true,OTHER=false."),
        ]
    }

    private static var connections: [Setting] {
        [
            Setting(
                "listen-peer-urls", scope: .generated, .member, .urls(\.listenPeerURLs), .all,
                "URLs to listen on for other members."),
            Setting(
                "listen-client-urls", scope: .generated, .member, .urls(\.listenClientURLs), .all,
                "URLs to listen on for clients: gRPC, and also HTTP unless --listen-client-http-urls is set."),
            Setting(
                "listen-client-http-urls", scope: .host, .member, .urls(\.listenClientHTTPURLs), .all,
                "URLs to listen on for HTTP clients; --listen-client-urls then serves only gRPC."),
            Setting(
                "max-concurrent-streams", scope: .cluster, .member, .streams(\.maxConcurrentStreams), .all,
                "Maximum concurrent streams per client connection."),
            Setting(
                "enable-grpc-gateway", scope: .cluster, .member, .truth(\.enableGRPCGateway), .all,
                "Also serve the API as JSON over HTTP (gRPC gateway)."),
            Setting(
                "grpc-keepalive-min-time", scope: .cluster, .member, .duration(\.keepAliveMinimumTime), .all,
                "Minimum interval between client pings; clients that ping more often are disconnected."),
            Setting(
                "grpc-keepalive-interval", scope: .cluster, .member, .duration(\.keepAliveInterval), .all,
                "Idle time before a client connection is pinged; 0 disables pings."),
            Setting(
                "grpc-keepalive-timeout", scope: .cluster, .member, .duration(\.keepAliveTimeout), .all,
                "Time to wait for the response to a keepalive ping."),
            Setting(
                "socket-reuse-port", scope: .host, .member, .truth(\.socketReusePort), .since35,
                file: ["socket-options/reuse-port"],
                "Set SO_REUSEPORT on listeners."),
            Setting(
                "socket-reuse-address", scope: .host, .member, .truth(\.socketReuseAddress), .since35,
                file: ["socket-options/reuse-address"],
                "Set SO_REUSEADDR on listeners."),
            Setting(
                "raft-read-timeout", scope: .cluster, .member, .duration(\.raftReadTimeout), .since35, file: [],
                "Read timeout of peer connections; at least 5s."),
            Setting(
                "raft-write-timeout", scope: .cluster, .member, .duration(\.raftWriteTimeout), .since35, file: [],
                "Write timeout of peer connections; at least 5s."),
        ]
    }
}
