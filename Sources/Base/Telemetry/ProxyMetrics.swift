import Synchronization

/// All metrics of a proxy. Copying this value copies pointers.
public struct ProxyMetrics: Sendable {
    private let connections: ConnectionCounts
    /// Requests and connections for which no endpoint was left.
    public let requestsWithoutEndpoint: Counter
    public let retries: Counter
    /// Retries that the budget forbade.
    public let retriesRefused: Counter
    public let requestsRefused: Counter
    /// Label: `success` or `failure`.
    public let refreshes: CounterFamily
    public let sharedWatches: Gauge
    public let coalescedWatchers: Gauge
    public let watchFallbacks: Counter
    public let rebalancedWatches: Counter
    /// Label: the certificate's use.
    public let certificateExpiry: GaugeFamily
    public let reloadFailed: Gauge
    public let renewalFailed: Gauge
    public let writesFail: Gauge
    private let endpointFamilies: EndpointFamilies

    public init(_ registry: MetricsRegistry, version: String) {
        connections = ConnectionCounts()
        registry.readTogether([
            ("quorate_proxy_client_connections", "Open client connections.", .gauge),
            ("quorate_proxy_client_connections_accepted_total", "Client connections accepted.", .counter),
            (
                "quorate_proxy_client_connections_refused_total",
                "Client connections closed because the connection limit was reached.", .counter
            ),
        ]) { [connections] in connections.values }
        requestsWithoutEndpoint = registry.counter(
            "quorate_proxy_requests_without_endpoint_total", "Requests and connections for which no endpoint was available.")
        retries = registry.counter("quorate_proxy_retries_total", "Requests and connections retried on another endpoint.")
        retriesRefused = registry.counter(
            "quorate_proxy_retries_refused_total", "Requests not retried because the retry budget was exhausted.")
        requestsRefused = registry.counter(
            "quorate_proxy_requests_refused_total", "Requests refused because their account or host may not use the proxy.")
        refreshes = registry.counters(
            "quorate_proxy_member_list_refreshes_total", "Member list refreshes, by result.", labels: ["result"])
        sharedWatches = registry.gauge("quorate_proxy_shared_watches", "Watches at members that serve several clients' watchers.")
        coalescedWatchers = registry.gauge("quorate_proxy_coalesced_watchers", "Clients' watchers that a shared watch serves.")
        watchFallbacks = registry.counter(
            "quorate_proxy_watch_fallbacks_total", "Times a watcher left a shared watch for one of its own.")
        rebalancedWatches = registry.counter(
            "quorate_proxy_watch_rebalances_total", "Watch streams moved to another member to even out the load.")
        reloadFailed = registry.gauge("quorate_proxy_reload_failed", "1 if the last reload of the configuration failed.")
        renewalFailed = registry.gauge("quorate_proxy_renewal_failed", "1 while the proxy cannot renew its certificate.")
        writesFail = registry.gauge(
            "quorate_proxy_writes_fail", "1 while endpoints serve reads, but none of them accepts writes.")
        certificateExpiry = registry.gauges(
            "quorate_proxy_certificate_expiry_timestamp_seconds", "Unix time at which a certificate in use expires.",
            labels: ["use"])
        endpointFamilies = EndpointFamilies(registry)
        ProcessMetrics.register(registry)
        registry.gauges(
            "quorate_build_info", "Quorate version, in the 'version' label. Always 1.", labels: ["version"]
        )
        .labelled(version).set(1)
    }

    /// Where the numbers of clients' connections come from. Called once, before anyone asks for them.
    public func readConnections(
        open: @escaping @Sendable () -> Double, accepted: @escaping @Sendable () -> Double,
        refused: @escaping @Sendable () -> Double
    ) {
        connections.source.withLock { $0 = { [open(), accepted(), refused()] } }
    }

    /// Open connections of clients.
    public var clientConnections: Int64 { Int64(connections.values?[0] ?? 0) }

    /// The metrics of one endpoint, made the first time it is asked for.
    public func endpoint(_ address: String) -> EndpointMetrics { EndpointMetrics(endpointFamilies, address) }

    /// Leaves all other endpoints out of the metrics page.
    public func show(endpoints: Set<String>) {
        for family in endpointFamilies.all { family.shown.withLock { $0 = endpoints } }
    }
}

/// What is counted for one endpoint, over all event loops.
public struct EndpointMetrics: Sendable {
    /// 1 while the endpoint serves.
    public let serving: Gauge
    /// Its standing: 0 serving, 1 unproven, 2 ejected, 3 no leader, 4 learner, 5 down, 6 corrupt, 7 forbidden.
    public let standing: Gauge
    public let inFlight: Gauge
    public let succeeded: Counter
    public let failed: Counter
    public let abandoned: Counter
    public let latency: Histogram
    public let ejections: Counter
    public let probesPassed: Counter
    public let probesFailed: Counter
    public let probeLatency: Histogram
    public let sentBytes: Counter
    public let receivedBytes: Counter

    fileprivate init(_ families: EndpointFamilies, _ address: String) {
        serving = families.serving.labelled(address)
        standing = families.standing.labelled(address)
        inFlight = families.inFlight.labelled(address)
        succeeded = families.requests.labelled(address, "succeeded")
        failed = families.requests.labelled(address, "failed")
        abandoned = families.requests.labelled(address, "abandoned")
        latency = families.latency.labelled(address)
        ejections = families.ejections.labelled(address)
        probesPassed = families.probes.labelled(address, "passed")
        probesFailed = families.probes.labelled(address, "failed")
        probeLatency = families.probeLatency.labelled(address)
        sentBytes = families.sentBytes.labelled(address)
        receivedBytes = families.receivedBytes.labelled(address)
    }
}

private final class ConnectionCounts: Sendable {
    /// Open, accepted, refused.
    let source = Mutex<(@Sendable () -> [Double])?>(nil)

    var values: [Double]? { source.withLock { $0 }?() }
}

private struct EndpointFamilies: Sendable {
    let serving: GaugeFamily
    let standing: GaugeFamily
    let inFlight: GaugeFamily
    let requests: CounterFamily
    let latency: HistogramFamily
    let ejections: CounterFamily
    let probes: CounterFamily
    let probeLatency: HistogramFamily
    let sentBytes: CounterFamily
    let receivedBytes: CounterFamily

    var all: [MetricFamily] {
        [serving, standing, inFlight].map(\.family) + [requests, ejections, probes, sentBytes, receivedBytes].map(\.family)
            + [latency, probeLatency].map(\.family)
    }

    init(_ registry: MetricsRegistry) {
        let endpoint = ["endpoint"]
        serving = registry.gauges("quorate_proxy_endpoint_serving", "1 while the endpoint is serving.", labels: endpoint)
        standing = registry.gauges(
            "quorate_proxy_endpoint_standing",
            "0 serving, 1 unproven, 2 ejected, 3 no leader, 4 learner, 5 down, 6 corrupt, 7 forbidden.", labels: endpoint)
        inFlight = registry.gauges(
            "quorate_proxy_endpoint_in_flight", "Requests, streams and connections in flight.", labels: endpoint)
        requests = registry.counters(
            "quorate_proxy_endpoint_requests_total", "Completed requests, streams and connections, by outcome.",
            labels: ["endpoint", "outcome"])
        latency = registry.histograms(
            "quorate_proxy_endpoint_latency_seconds", "Time to the first byte of the response.", labels: endpoint,
            .exponential(from: 0.000_1, count: 16))
        ejections = registry.counters(
            "quorate_proxy_endpoint_ejections_total", "Times the endpoint was ejected as failing, slow or stalled.",
            labels: endpoint)
        probes = registry.counters("quorate_proxy_endpoint_probes_total", "Probes by result.", labels: ["endpoint", "result"])
        probeLatency = registry.histograms(
            "quorate_proxy_endpoint_probe_latency_seconds", "Latency of successful probes.", labels: endpoint,
            .exponential(from: 0.000_1, count: 16))
        sentBytes = registry.counters(
            "quorate_proxy_endpoint_sent_bytes_total", "Bytes sent to the endpoint.", labels: endpoint)
        receivedBytes = registry.counters(
            "quorate_proxy_endpoint_received_bytes_total", "Bytes received from the endpoint.", labels: endpoint)
    }
}
