import Addresses
import Host

/// What the operator decides about health and choice.
public struct BalancingSettings: Sendable, Equatable {
    public enum Policy: String, CaseIterable, Sendable {
        case roundRobin = "round-robin"
        /// The better of two chosen at random, by requests in flight times latency.
        case leastLoaded = "least-loaded"
        /// The same affinity always gets the same endpoint while that one serves.
        case sticky
    }

    public var policy = Policy.leastLoaded
    /// Writes go to the leader while it serves.
    public var prefersLeaderForWrites = false
    /// Endpoints that match go before the others that are as healthy.
    public var preferred: [AddressPattern] = []
    /// The given endpoints are preferred, and only they get the calls that concern one member. etcd's proxies know no others.
    public var prefersSeeds: Bool = false
    /// Among those, members of this zone go first. Empty for none.
    public var zone: String = ""

    /// Between two probes of an endpoint.
    public var probeInterval = Instant.Span.seconds(1)
    /// A probe is late after so long, which takes its endpoint out of service.
    public var probeTimeout = Instant.Span.seconds(1)
    /// The operator has set it, so it does not grow with the distance to the members.
    public var isProbeTimeoutFixed: Bool = false
    /// The operator has set a timeout for connecting, and calls wait for as long.
    public var isConnectTimeoutFixed: Bool = false
    /// Between two probes of a healthy endpoint that no client uses; nil for ``probeInterval`` at all times.
    public var idleProbeInterval: Instant.Span?
    /// A member's heartbeats replace its regular probes.
    public var reliesOnHeartbeats: Bool = false
    /// The proxy has a user, whose token would expire without probes.
    public var hasUser: Bool = false
    /// The proxy is idle so long after its last request.
    public var idleAfter = Instant.Span.seconds(10)
    /// Each wait is lengthened or shortened at random by up to this share, so that many proxies do not probe in step.
    public var probeJitter = 0.2
    /// Probes that an endpoint must pass, one after the other, before it is taken back.
    public var rise = 2
    /// Failed probes after which an endpoint is left. A refused connection and silence are enough by themselves.
    public var fall = 2
    /// Probes without answer, one after the other, that count for nothing because clients heard from the endpoint meanwhile: on a machine
    /// that is short of processor time a probe may be late although the endpoint is well.
    public var excusedTimeouts = 10
    /// The waits between probes of an endpoint that is down double up to this.
    public var longestProbeInterval = Instant.Span.seconds(5)
    /// The kind of probe reports the cluster ID, so new connections have to meet the ``ClusterRule``.
    public var identifiesClusters: Bool = true
    /// See ``BalancingView/Endpoint/awaitsProbe``. It requires requests that can wait, and probes that report the cluster ID.
    public var probesBeforeReconnecting: Bool = true

    /// Failed requests, one after the other, after which an endpoint is ejected.
    public var ejectionFailures = 5
    /// Or so many requests within ``ejectionWindow`` of which at least half failed.
    public var ejectionRequests = 20
    public var ejectionWindow = Instant.Span.seconds(10)
    /// How long the first ejection lasts; each further one lasts twice as long.
    public var firstEjection = Instant.Span.seconds(5)
    public var longestEjection = Instant.Span.seconds(60)

    /// Between two looks at the cluster's own member list; zero for none.
    public var refreshInterval = Instant.Span.seconds(30)
    /// The same while the proxy is idle; nil for ``refreshInterval`` at all times.
    public var idleRefreshInterval: Instant.Span?
    /// The only cluster to forward to; nil for the one that most endpoints belong to at first.
    public var clusterID: UInt64?
    /// After so long with every answering endpoint in one other cluster, that cluster is taken for the new one: a cluster restored
    /// from a backup has a new id. Not when ``clusterID`` is given.
    public var repinAfter = Instant.Span.seconds(10)
    /// The same when not one endpoint is missing: nobody is left who could say otherwise.
    public var repinWhenAllAgree = Instant.Span.seconds(2)

    public init() {}
}
