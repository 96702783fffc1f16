/// What the member does with settings of etcd that it does not implement. A setting that only tunes or observes never stops a start.
enum Support {
    /// A member that has no data yet cannot start with it: see ``MemberConfiguration/refuseV2Discovery()``.
    static let discovery = SettingEffect.acceptedWithoutEffect(
        "an existing member needs no discovery, and a new one cannot use the v2 discovery service")
    /// Settings that only matter with a discovery service.
    static let discoveryDetail = SettingEffect.acceptedWithoutEffect("it applies only with a discovery service")
    /// Feature gates LeaseCheckpoint and LeaseCheckpointPersist.
    static let leaseCheckpoints = SettingEffect.acceptedWithoutEffect(
        "the leader writes lease checkpoints if and only if all members run Quorate")
    /// Serving the API of etcd 2.
    static let v2API = SettingEffect.removed("the v2 API was removed in etcd 3.6; `quorate proxy --v2-prefix` serves it")
    /// How etcd paces its compactions.
    static let compactionSteps = SettingEffect.acceptedWithoutEffect("compaction runs in small batches between requests")
}

extension MemberConfiguration {
    /// For a process that has to find its cluster.
    public func refuseV2Discovery() throws(ConfigurationError) {
        guard !discovery.url.isEmpty else { return }
        throw ConfigurationError(
            "--discovery: the v2 discovery service is not supported; use --initial-cluster, --discovery-srv or --discovery-endpoints"
        )
    }
}
