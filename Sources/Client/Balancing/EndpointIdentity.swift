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
    private var wasUndisclosed: Bool = false

    mutating func probeFinished(_ result: ProbeResult, startedAt: Instant) {
        probedAt = startedAt
        isNew = true
        let found: Finding =
            switch result {
            case .answered(let report):
                report.clusterID.map(Finding.cluster) ?? (report.isStarting || report.isAnonymous ? .nothing : .undisclosed)
            case .failed(let failure, _): failure == .rejected || failure == .security ? .undisclosed : .nothing
            }
        // A member that closes the probe's connection, as it does at the end of its start, looks the same, but only once.
        let isRepeated: Bool = exchange(&wasUndisclosed, with: found == .undisclosed)
        finding = found != .undisclosed || isRepeated ? found : .nothing
    }
}
