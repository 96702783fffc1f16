import Host

/// What the latest probe of an endpoint has shown of its cluster, and which relayed connections wait for that.
struct EndpointIdentity: Sendable {
    enum Finding: Equatable {
        /// The probe failed, or the member cannot name its cluster yet.
        case nothing
        case cluster(UInt64)
        /// The member works, but does not show its cluster to this proxy.
        case undisclosed
    }

    private(set) var finding: Finding = .nothing
    /// The start of the probe. Its finding holds for the connections that were established by then.
    private(set) var probedAt = Instant(nanoseconds: 0)
    /// The finding has not been passed to the event loops.
    var isNew: Bool = false
    /// When the newest waiting connection was reported.
    var wantedAt: Instant?
    private var wasRejected: Bool = false

    mutating func probeFinished(_ result: ProbeResult, startedAt: Instant) {
        probedAt = startedAt
        isNew = true
        switch result {
        case .answered(let report):
            wasRejected = false
            finding = report.clusterID.map(Finding.cluster) ?? (report.isStarting || report.isAnonymous ? .nothing : .undisclosed)
        case .failed(let failure, _):
            // A member that crashes during a handshake looks the same, but only once.
            let isRejected: Bool = failure == .rejected || failure == .security
            finding = exchange(&wasRejected, with: isRejected) && isRejected ? .undisclosed : .nothing
        }
    }
}
