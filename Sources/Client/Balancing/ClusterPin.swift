import Host

/// Determines the cluster to serve when none is configured.
struct ClusterPin: Sendable {
    struct Sighting {
        /// The endpoint's last report, if it has ever responded.
        var clusterID: UInt64?
        /// It is responding at present.
        var isUp: Bool
        /// Its first probe is over.
        var isSettled: Bool
        /// Named by the operator, not by the cluster that responded first.
        var isSeed: Bool
        /// The clusters that the endpoint's has replaced.
        var predecessors: [UInt64]
    }

    enum Decision: Equatable { case keep, pin(UInt64) }

    /// Pinned while no more than half of the seeds answered: until more than half do so at the same time from one cluster, the pin
    /// follows what more than half reported last, be they up or not. Otherwise the only endpoint that answers after a start, should
    /// it be of another cluster, would forbid all others for good, or as long as one of the others is always down.
    private(set) var isProvisional = false
    /// The cluster that more than half of the seeds have reported. Further first probes cannot change that choice.
    private(set) var majority: UInt64?
    /// Since when every answering endpoint has been in this other cluster.
    private var other: (id: UInt64, since: Instant)?
    /// The clusters that a recovery or restore is known to have replaced, the newest last. When full, the oldest is dropped.
    private(set) var replaced: [UInt64]
    private static let mostReplaced: Int = 1_000

    init(replaced: [UInt64]) { self.replaced = replaced }

    /// At first the cluster of most endpoints, once each has been looked at; the first in the list when as many are in another.
    /// Later another one only when more than half of the endpoints agree on it and none is in the old one.
    /// A cluster that has been replaced gives way to its successor at once, because most of its members may be gone.
    mutating func judge(
        _ sightings: [Sighting], current: UInt64?, isFixed: Bool, now: Instant, patience: Instant.Span
    ) -> Decision {
        for id in sightings.flatMap(\.predecessors) where !replaced.contains(id) {
            replaced = (replaced + [id]).suffix(Self.mostReplaced)
        }
        let sightings: [Sighting] =
            replaced.isEmpty ? sightings : sightings.filter { $0.clusterID.map(replaced.contains) != true }
        if !isFixed, let current,
            let successor = sightings.first(where: { $0.predecessors.contains(current) })?.clusterID
        {
            (isProvisional, other) = (false, nil)
            return .pin(successor)
        }
        let seen = sightings.filter(\.isUp).compactMap(\.clusterID)
        let agreed = agreed(sightings)
        majority = agreed
        guard let current else {
            // A majority's reports count even if it is down: otherwise the first endpoint to return would decide the cluster.
            guard sightings.allSatisfy(\.isSettled), let pinned = agreed ?? mostSeen(seen) else { return .keep }
            isProvisional = !isAgreed(pinned, sightings.filter(\.isUp), of: sightings)
            return .pin(pinned)
        }
        if isProvisional, let agreed {
            isProvisional = !isAgreed(agreed, sightings.filter(\.isUp), of: sightings)
            guard isProvisional, agreed == current else { return .pin(agreed) }
        }
        guard !isFixed, let candidate = seen.first, candidate != current, seen.allSatisfy({ $0 == candidate }),
            seen.count * 2 > sightings.count
        else {
            other = nil
            return .keep
        }
        if other?.id != candidate { other = (candidate, now) }
        guard let other, now - other.since >= patience else { return .keep }
        self.other = nil
        return .pin(candidate)
    }

    /// The most frequent value; the first of them in a tie.
    private func mostSeen(_ seen: [UInt64]) -> UInt64? {
        let counts = Dictionary(seen.map { ($0, 1) }, uniquingKeysWith: +)
        let most = counts.values.max()
        return seen.first { counts[$0] == most }
    }

    /// The cluster that more than half of the seeds have reported. There is one at most.
    private func agreed(_ sightings: [Sighting]) -> UInt64? {
        let seeds = sightings.filter(\.isSeed)
        return Dictionary(seeds.compactMap(\.clusterID).map { ($0, 1) }, uniquingKeysWith: +).first {
            $0.value * 2 > seeds.count
        }?.key
    }

    /// More than half of all seeds are among these, and in this cluster.
    private func isAgreed(_ id: UInt64, _ some: [Sighting], of all: [Sighting]) -> Bool {
        some.count { $0.isSeed && $0.clusterID == id } * 2 > all.count(where: \.isSeed)
    }
}
