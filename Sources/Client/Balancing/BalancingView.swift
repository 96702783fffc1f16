import Addresses
import Host

/// What the event loops need to know in order to choose: one immutable value, published whenever it changes.
public struct BalancingView: Sendable, Equatable {
    public struct Endpoint: Sendable, Equatable {
        public let id: EndpointID
        public let address: EndpointAddress
        public let standing: Standing
        /// As the last answered probe had it.
        public let memberID: UInt64?
        public let isLeader: Bool
        /// Matches one of the operator's patterns of near endpoints, or is a seed and ``BalancingSettings/prefersSeeds`` is set.
        public let isPreferred: Bool
        /// Its member has reported the zone that the proxy is in.
        public let isInZone: Bool
        /// Of DNS SRV, lower first; 0 for endpoints from elsewhere.
        public let priority: UInt16
        /// Measured by the last answered probe.
        public let latency: Instant.Span?
        /// It is probed at the idle interval, so its standing may be out of date.
        public let isIdle: Bool
        /// Its last probe showed a Quorate member.
        public let isQuorate: Bool
        /// It gets no requests, because its last probe could not connect, or the first probes have yet to decide which cluster is served.
        public let awaitsProbe: Bool
        /// It has answered probes before, and now hangs or cannot be reached.
        public let isSilent: Bool
        /// It is down because its probes are late, so it may only be paused.
        public let isHung: Bool
        /// It is probed only on suspicion: see ``SilenceDetector``.
        public let sendsHeartbeats: Bool
        /// When it last responded after it had been silent.
        public let returnedAt: Instant?
        /// Its member works, but does not show its cluster to the probes.
        public let hidesCluster: Bool
        /// Its member never deletes the key of a cancelled `Lock` or `Campaign` call that holds the lock. etcd does.
        public let keepsLockKeys: Bool
        /// When its member last reported a new term.
        public let electedAt: Instant?

        public init(
            id: EndpointID, address: EndpointAddress, standing: Standing, memberID: UInt64? = nil, isLeader: Bool = false,
            isPreferred: Bool = false, isInZone: Bool = false, priority: UInt16 = 0, latency: Instant.Span? = nil,
            isIdle: Bool = false,
            isQuorate: Bool = false, awaitsProbe: Bool = false, isSilent: Bool = false, isHung: Bool = false,
            sendsHeartbeats: Bool = false, returnedAt: Instant? = nil, hidesCluster: Bool = false, keepsLockKeys: Bool = false,
            electedAt: Instant? = nil
        ) {
            self.id = id
            self.address = address
            self.standing = standing
            self.memberID = memberID
            self.isLeader = isLeader
            self.isPreferred = isPreferred
            self.isInZone = isInZone
            self.priority = priority
            self.latency = latency
            self.isIdle = isIdle
            self.isQuorate = isQuorate
            self.awaitsProbe = awaitsProbe
            self.isSilent = isSilent
            self.isHung = isHung
            self.sendsHeartbeats = sendsHeartbeats
            self.returnedAt = returnedAt
            self.hidesCluster = hidesCluster
            self.keepsLockKeys = keepsLockKeys
            self.electedAt = electedAt
        }
    }

    /// Why no endpoint may be chosen at all.
    public struct Refusal: Sendable, Equatable {
        public let reason: String
        /// It may be over in a moment, without anybody doing anything: requests had better wait.
        public let isTemporary: Bool

        public init(reason: String, isTemporary: Bool) {
            self.reason = reason
            self.isTemporary = isTemporary
        }
    }

    /// In the order of their ids.
    public var endpoints: [Endpoint]
    /// nil while some endpoint may be chosen.
    public var refusal: Refusal?
    /// Of the cluster that is served, if that is known.
    public var clusterID: UInt64?
    /// nil if new connections need no check.
    public var clusterRule: ClusterRule?
    /// Calls that concern one member go only to preferred endpoints.
    public var pinsMemberCalls: Bool
    /// Since when the probes have reached no voter that has a leader.
    public var leaderlessSince: Instant?
    /// Since when, in addition, a member has reported that it has none. Otherwise the proxy may merely be cut off.
    public var noLeaderReportedSince: Instant?
    /// How long a call waits for a new connection if another endpoint could take it; nil until the connection fails.
    public var connectPatience: Instant.Span?

    public init(endpoints: [Endpoint] = [], refusal: Refusal? = nil, clusterID: UInt64? = nil, pinsMemberCalls: Bool = false) {
        self.pinsMemberCalls = pinsMemberCalls
        self.endpoints = endpoints
        self.refusal = refusal
        self.clusterID = clusterID
    }

    public func endpoint(_ id: EndpointID) -> Endpoint? { endpoints.first { $0.id == id } }

    /// No endpoint responds, but one that has responded before may only be paused.
    public var mayBePaused: Bool {
        endpoints.allSatisfy { $0.standing >= .down } && endpoints.contains { $0.isHung && $0.isSilent }
    }

    /// Whether a connection whose ping has timed out stays open. If the endpoint responds to probes, the connection itself is broken, unless
    /// it waits for a retransmission. After an outage, that can take as long as the outage did.
    public func keepsConnection(to id: EndpointID, silentFor silence: Instant.Span, now: Instant) -> Bool {
        guard let endpoint = endpoint(id), silence < ConnectionTimeouts.pause else { return false }
        if endpoint.isHung || endpoint.isSilent { return true }
        guard let returned = endpoint.returnedAt else { return false }
        let outage = Instant.Span(nanoseconds: silence.nanoseconds - (now - returned).nanoseconds)
        return now < returned + outage + .seconds(1)
    }

    public func isServing(_ id: EndpointID) -> Bool { endpoints.contains { $0.id == id && $0.standing == .serving } }

    /// A request that finds no endpoint should try again.
    public var expectsEndpoint: Bool { refusal?.isTemporary ?? endpoints.contains(where: \.awaitsProbe) }

    /// The same but for latencies, which change with every probe.
    func chooses(like other: BalancingView) -> Bool {
        refusal == other.refusal && clusterID == other.clusterID && connectPatience == other.connectPatience
            && clusterRule == other.clusterRule && noLeaderReportedSince == other.noLeaderReportedSince
            && endpoints.count == other.endpoints.count
            && zip(endpoints, other.endpoints).allSatisfy {
                $0.id == $1.id && $0.standing == $1.standing && $0.memberID == $1.memberID && $0.isLeader == $1.isLeader
                    && $0.address == $1.address && $0.priority == $1.priority && $0.isIdle == $1.isIdle
                    && $0.isQuorate == $1.isQuorate && $0.isInZone == $1.isInZone && $0.awaitsProbe == $1.awaitsProbe
                    && $0.isSilent == $1.isSilent && $0.isHung == $1.isHung && $0.isPreferred == $1.isPreferred
                    && $0.sendsHeartbeats == $1.sendsHeartbeats && $0.returnedAt == $1.returnedAt
                    && $0.hidesCluster == $1.hidesCluster && $0.keepsLockKeys == $1.keepsLockKeys && $0.electedAt == $1.electedAt
            }
    }
}
