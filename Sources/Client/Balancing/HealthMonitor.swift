import Addresses
import Host

/// Knows all endpoints and how they stand: sends probes, hears outcomes, follows the cluster's membership, and says what the event
/// loops should choose from. One value for the whole process; time and randomness are handed in.
public struct HealthMonitor: Sendable {
    struct Entry: Sendable {
        let id: EndpointID
        let address: EndpointAddress
        /// Named by the operator: stays, whatever the member list says.
        var isSeed: Bool
        var priority: UInt16
        var health: EndpointHealth
        var heartbeats: HeartbeatSubscription = HeartbeatSubscription()
        /// Of its failed probes, those at a time when its peers missed it too.
        var explainedFailures: Int = 0
        /// As last told.
        var standing = Standing.unproven
        /// The reason of the last ``HealthEffect/leave(_:_:)``; nil if the endpoint has served since.
        var leftFor: LeaveReason?
        /// Until then, calls that cannot move wait for the endpoint's silence to end.
        var graceEnd: Instant?
        var identity = EndpointIdentity()
        var dissent: Dissent?

        var isForked: Bool { dissent?.isForked == true || health.report?.hasGoneBack == true }

        /// An anonymous report repeats the digest of an earlier process, which etcd may have replaced.
        var keepsLockKeys: Bool {
            guard let report = health.report, !report.membersDigest.isEmpty else { return false }
            return !report.isAnonymous || heartbeats.interval != nil
        }
    }

    public let settings: BalancingSettings
    var random: SeededRandom
    /// In the order of ids, so that nothing depends on the order of a dictionary.
    var entries: [Entry] = []
    var nextID: UInt32 = 1
    var clusterID: UInt64?
    var membership: MembershipRefresh
    /// From when on the proxy is idle, unless another request comes.
    var idleFrom: Instant
    /// What is provisional is not for the next start.
    private(set) var pin: ClusterPin
    /// Each endpoint of the first list has had a probe.
    private(set) var hasProbedAll: Bool = false
    /// A delay that is noticed before then causes no probes of the other endpoints.
    var nextComparison = Instant(nanoseconds: 0)
    /// When a linearizable read is due, or one that waits has to be compared again.
    var nextReadEvent: Instant?
    /// When the probe of an endpoint that seemed to return is overdue.
    var nextReturnDeadline: Instant?
    private var published: BalancingView?
    private var effects: [HealthEffect] = []

    /// - Parameters:
    ///   - known: what an earlier run kept; used when it was kept for the same seeds.
    ///   - seed: of the randomness for jitter.
    public init(
        _ settings: BalancingSettings, seeds: [Seed], known: KnownCluster? = nil, seed: UInt64, now: Instant
    ) {
        self.settings = settings
        random = SeededRandom(seed: seed)
        membership = MembershipRefresh(seeds: seeds.map(\.address))
        clusterID = settings.clusterID
        pin = ClusterPin(replaced: known?.replaced ?? [])
        idleFrom = now + settings.idleAfter
        for seed in seeds { add(seed.address, isSeed: true, priority: seed.priority, now: now) }
        if let known, Set(known.seeds) == Set(membership.seeds) {
            for address in known.members { add(address, isSeed: false, priority: 0, now: now) }
            membership.members = known.members
            if clusterID == nil { clusterID = known.clusterID }
        }
        if settings.refreshInterval.nanoseconds > 0 { membership.nextRefresh = now }
        settle(now)
    }

    // MARK: What happens

    /// Time has passed.
    public mutating func advance(now: Instant) {
        for index in entries.indices { entries[index].health.advance(now: now) }
        settle(now)
    }

    /// - Parameters:
    ///   - lastHeard: when clients last got anything from the endpoint. Only looked at when the probe was not answered in time.
    ///   - isInUse: Clients have calls or connections open there.
    public mutating func probeFinished(
        _ id: EndpointID, _ result: ProbeResult, lastHeard: Instant? = nil, isInUse: Bool = false, now: Instant
    ) {
        guard let index = index(of: id) else { return }
        if case .answered(let report) = result {
            compareMembers(report, at: index, now)
            doubtIfBehind(report, at: index)
        }
        entries[index].identity.probeFinished(result, startedAt: entries[index].health.probing ?? now)
        entries[index].health.probeFinished(result, lastHeard: lastHeard, now: now, settings, &random)
        if case .failed(let failure, _) = result, failure.isTimeout || entries[index].health.failed == settings.fall {
            want(.disconnect(entries[index].address))
        }
        judgeClusters(now)
        if let interval = overloadProbeInterval?.varied(by: settings.probeJitter, &random) {
            entries[index].health.postponeProbe(until: now + interval)
        }
        if now >= idleFrom, !isInUse { entries[index].health.rest(now: now, settings, &random) }
        if case .cluster = entries[index].identity.finding { subscribeIfDue(at: index, now) }
        awaitHeartbeat(at: index, now)
        dropAliases()
        settle(now)
    }

    /// The probe has waited for its timeout, or for another one, and goes on.
    /// - Parameter isConnected: False if the probe has no connection yet, or the connection itself has stopped responding.
    /// - Parameter isStuck: The connection has responded to a check that was sent when the probe was already late.
    public mutating func probeIsLate(
        _ id: EndpointID, isConnected: Bool, isStuck: Bool = false, lastHeard: Instant? = nil, now: Instant
    ) {
        guard let index = index(of: id) else { return }
        entries[index].health.isProbeStuck = isStuck
        entries[index].health.probeIsLate(isConnected: isConnected, lastHeard: lastHeard, now: now, settings)
        if !isConnected { want(.dialSpare(entries[index].address)) }
        judgeClusters(now)
        settle(now)
    }

    /// The proxy has new certificates, which members may accept although they rejected the old ones.
    public mutating func credentialsChanged(now: Instant) {
        for index in entries.indices { entries[index].health.endBackoff(now: now) }
        settle(now)
    }

    /// A request failed, after so many on the same endpoint that succeeded: successes alone are not worth telling.
    public mutating func requestFailed(_ id: EndpointID, successesBefore: Int, now: Instant) {
        guard let index = index(of: id) else { return }
        if let length = entries[index].health.countFailure(successesBefore: successesBefore, now: now, settings) {
            effects.append(.note(.ejected(entries[index].address, for: length)))
        }
        settle(now)
    }

    /// An answer is late: look at the endpoint now.
    public mutating func suspect(_ id: EndpointID, now: Instant) {
        guard let index = index(of: id) else { return }
        entries[index].health.probeSoon(now: now)
        settle(now)
    }

    /// The effects so far, in order; they are forgotten here.
    public mutating func takeEffects() -> [HealthEffect] {
        defer { effects.removeAll(keepingCapacity: true) }
        return effects
    }

    /// When ``advance(now:)`` is to be called at the latest.
    public var nextWakeUp: Instant? {
        var times = entries.compactMap { $0.health.probing == nil ? $0.health.nextProbe : nil }
        times += entries.compactMap { $0.health.ejection.wakeUp }
        times += entries.compactMap(\.health.silence.deadline)
        times += entries.compactMap(\.graceEnd)
        if let refresh = membership.wakeUp { times.append(refresh) }
        if let nextReadEvent { times.append(nextReadEvent) }
        if let nextReturnDeadline { times.append(nextReturnDeadline) }
        return times.min()
    }

    // MARK: The list

    func index(of id: EndpointID) -> Int? { entries.firstIndex { $0.id == id } }

    mutating func add(_ address: EndpointAddress, isSeed: Bool, priority: UInt16, now: Instant) {
        if let index = entries.firstIndex(where: { $0.address == address }) {
            entries[index].isSeed = entries[index].isSeed || isSeed
            if isSeed { entries[index].priority = priority }
            return
        }
        let id = EndpointID(rawValue: nextID)
        // Four billion endpoints later a number may come again: nothing remembers it then.
        nextID &+= 1
        entries.append(
            Entry(id: id, address: address, isSeed: isSeed, priority: priority, health: EndpointHealth(firstProbe: now)))
        effects.append(.note(.added(address)))
    }

    mutating func remove(_ id: EndpointID) {
        guard let index = index(of: id) else { return }
        let entry = entries.remove(at: index)
        effects.append(.leave(id, .removed))
        effects.append(.remove(id))
        effects.append(.note(.removed(entry.address)))
    }

    mutating func note(_ event: HealthEvent) { effects.append(.note(event)) }
    mutating func want(_ effect: HealthEffect) { effects.append(effect) }

    /// One member reached by two addresses is probed and used by one: the operator's.
    private mutating func dropAliases() {
        // Of those that answer for a member: a seed, or else the oldest.
        var best: [UInt64: (isSeed: Bool, id: EndpointID)] = [:]
        for entry in entries where entry.health.condition == .up {
            guard let member = entry.health.report?.memberID else { continue }
            if best[member] == nil || (entry.isSeed && best[member]?.isSeed == false) { best[member] = (entry.isSeed, entry.id) }
        }
        for entry in entries where !entry.isSeed {
            guard let member = entry.health.report?.memberID, let better = best[member], better.id != entry.id,
                better.isSeed || better.id < entry.id
            else { continue }
            remove(entry.id)
        }
    }

    // MARK: Clusters

    mutating func judgeClusters(_ now: Instant) {
        let found = entries.map { entry in
            ClusterPin.Sighting(
                clusterID: entry.health.report?.clusterID, isUp: entry.health.condition == .up,
                isSettled: entry.health.hasBeenProbed, isSeed: entry.isSeed,
                predecessors: entry.health.report?.predecessors ?? [])
        }
        if found.allSatisfy(\.isSettled) { hasProbedAll = true }
        let isWhole = found.allSatisfy { $0.isUp && $0.clusterID != nil }
        let patience = isWhole ? min(settings.repinWhenAllAgree, settings.repinAfter) : settings.repinAfter
        let replaced: [UInt64] = pin.replaced
        switch pin.judge(found, current: clusterID, isFixed: settings.clusterID != nil, now: now, patience: patience) {
        case .keep: if pin.replaced != replaced { store() }
        case .pin(let id):
            if let old = clusterID, old != id { note(.clusterChanged(from: old, to: id)) }
            if clusterID == nil { note(.clusterPinned(id)) }
            clusterID = id
            store()
        }
        judgeHistories(now)
        for index in entries.indices {
            entries[index].health.awaitsMajority = entries[index].dissent?.isSuspect == true
            guard let id = entries[index].health.report?.clusterID else { continue }
            entries[index].health.isForeign = isReplaced(id) || id != clusterID ?? id || entries[index].isForked
        }
    }

    /// `--cluster-id` overrides what the proxy has seen.
    func isReplaced(_ id: UInt64?) -> Bool { id != settings.clusterID && id.map(pin.replaced.contains) == true }

    /// An endpoint that has never answered a probe is normally a last resort. Once a cluster has been replaced, it may belong to that one.
    private func isWithheld(_ entry: Entry) -> Bool { !pin.replaced.isEmpty && entry.health.report == nil }

    /// Not if the probes have shown no cluster: ports that serve only HTTP/1 may close every probe's connection, and still answer requests.
    private func awaitsProbe(_ entry: Entry) -> Bool {
        settings.probesBeforeReconnecting && (isChoosingCluster || clusterID != nil && entry.health.isUnreachable)
    }

    // MARK: What follows

    /// Brings everything that follows from the endpoints' states up to date: probes, standings, the view, who is to be left.
    mutating func settle(_ now: Instant) {
        compareReads(now)
        for index in entries.indices {
            let old = entries[index].standing
            let new = entries[index].health.standing
            guard old != new else { continue }
            entries[index].standing = new
            if new == .serving {
                entries[index].leftFor = nil
                entries[index].explainedFailures = 0
            }
            if new == .down { refreshSoon(now) }
            note(.standingChanged(entries[index].address, from: old, to: new, reason: problem(of: entries[index]) ?? ""))
        }
        compareSilentEndpoints(now)
        probeForIdentity(now)
        sendProbes(now)
        sendReads(now)
        refreshIfDue(now)
        publish(now)
        leaveBadEndpoints(now)
        reportIdentities()
    }

    private mutating func sendProbes(_ now: Instant) {
        for index in entries.indices where entries[index].health.probeIfDue(now: now) {
            want(.probe(entries[index].id, entries[index].address, timeout: probeTimeout))
        }
    }

    private mutating func publish(_ now: Instant) {
        var view = currentView
        view.clusterRule = clusterRule
        view.connectPatience = settings.isConnectTimeoutFixed ? nil : connectPatience
        if view.endpoints.allSatisfy({ [.noLeader, .learner, .down, .forbidden].contains($0.standing) }) {
            view.leaderlessSince = published?.leaderlessSince ?? now
            if entries.contains(where: { $0.standing == .noLeader && $0.health.report?.isStarting != true }) {
                view.noLeaderReportedSince = published?.noLeaderReportedSince ?? now
            }
        }
        if let published, published.chooses(like: view) { return }
        published = view
        want(.publish(view))
    }

    private var currentView: BalancingView {
        BalancingView(
            endpoints: entries.map { entry in
                BalancingView.Endpoint(
                    id: entry.id, address: entry.address, standing: isWithheld(entry) ? .forbidden : entry.standing,
                    memberID: entry.health.report?.memberID,
                    isLeader: entry.health.report?.isLeader ?? false,
                    isPreferred: settings.prefersSeeds && entry.isSeed
                        || settings.preferred.contains { $0.matches(entry.address) },
                    isInZone: !settings.zone.isEmpty && entry.health.report?.zone == settings.zone, priority: entry.priority,
                    latency: entry.health.probeLatency, isIdle: entry.health.isIdle,
                    isQuorate: entry.health.report?.membersDigest.isEmpty == false,
                    awaitsProbe: awaitsProbe(entry), isSilent: entry.health.isSilent,
                    isHung: entry.health.condition == .down(.hung), sendsHeartbeats: entry.heartbeats.interval != nil,
                    returnedAt: entry.health.returnedAt, hidesCluster: entry.identity.finding == .undisclosed,
                    keepsLockKeys: entry.keepsLockKeys, electedAt: entry.health.electedAt)
            }, refusal: refusal, clusterID: clusterID, pinsMemberCalls: settings.prefersSeeds)
    }

    private var refusal: BalancingView.Refusal? {
        guard entries.allSatisfy({ $0.standing == .forbidden || isWithheld($0) }) else { return nil }
        guard let first = entries.first(where: \.health.isForeign) ?? entries.first else {
            return BalancingView.Refusal(reason: "no endpoint is known yet", isTemporary: true)
        }
        let reason = "no usable endpoint; \(first.address): \(problem(of: first) ?? "it has not been probed yet")"
        // Another cluster may soon be taken for the right one, unless the operator has named it.
        return BalancingView.Refusal(
            reason: reason,
            isTemporary: settings.clusterID == nil && first.health.isForeign || first.isForked
                || entries.contains(where: isWithheld))
    }
}
