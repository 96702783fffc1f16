import Host

// No request goes over a new connection until its cluster is known. In http mode, the connection itself is queried. In tcp mode its bytes are
// the client's, so a probe that begins after it was established stands in.
extension HealthMonitor {
    /// A relayed connection has been established. It waits for ``HealthEffect/identified(_:asOf:isAdmitted:)``.
    public mutating func identify(_ id: EndpointID, now: Instant) {
        guard let index = index(of: id) else { return }
        entries[index].identity.wantedAt = now
        settle(now)
    }

    /// A new connection has reached another cluster. The probes' connection may still lead to the address's former owner.
    public mutating func reachedOtherCluster(_ id: EndpointID, now: Instant) {
        guard let index = index(of: id), !entries[index].health.isForeign else { return }
        want(.disconnect(entries[index].address))
        suspect(id, now: now)
    }

    /// The first probes have yet to decide which cluster is served.
    var isChoosingCluster: Bool { settings.identifiesClusters && chosenCluster == nil && !hasProbedAll }

    private var chosenCluster: UInt64? { clusterID ?? pin.majority }

    /// nil if the probes have never shown a cluster.
    var clusterRule: ClusterRule? {
        guard settings.identifiesClusters, chosenCluster != nil || !pin.replaced.isEmpty || isChoosingCluster else { return nil }
        return ClusterRule(served: chosenCluster, replaced: pin.replaced.filter { $0 != settings.clusterID })
    }

    mutating func probeForIdentity(_ now: Instant) {
        for index in entries.indices {
            guard let wanted = entries[index].identity.wantedAt, entries[index].identity.probedAt < wanted else { continue }
            entries[index].health.probeSoon(now: now)
        }
    }

    mutating func reportIdentities() {
        guard !isChoosingCluster else { return }
        for index in entries.indices {
            let identity: EndpointIdentity = entries[index].identity
            guard let wanted = identity.wantedAt, identity.isNew else { continue }
            entries[index].identity.isNew = false
            if identity.probedAt >= wanted { entries[index].identity.wantedAt = nil }
            want(.identified(entries[index].id, asOf: identity.probedAt, isAdmitted: admits(identity.finding)))
        }
    }

    private func admits(_ finding: EndpointIdentity.Finding) -> Bool {
        guard let rule = clusterRule else { return true }
        return if case .cluster(let id) = finding { rule.admits(id) } else { finding == .undisclosed }
    }
}
