import Addresses
import Balancing
import ClientAPI
import Host
import NIOCore
import ProxyTransport

/// Carries out the decisions of the production `HealthMonitor`, `LoopBalancer` and `DialLimiter` on simulated connections.
// Unchecked, because a simulation runs on one thread.
final class FleetProxy: HealthListener, @unchecked Sendable {
    private final class Links {
        let member: FleetMember
        var probes: FleetConnection?
        var spare: FleetConnection?
        var calls: FleetConnection?
        /// The number of the outstanding probe request.
        var request: Int?
        /// A spare has replaced the lent connection. The real proxy only drains that, so its stream dials nothing until the probe has ended.
        var isDraining = false

        init(_ member: FleetMember) { self.member = member }
    }

    unowned let fleet: Fleet
    private(set) lazy var balancer = LoopBalancer(
        eventLoop: fleet.loop, settings: settings, budget: RetryBudget(share: 0.2, perSecond: 10), isReadOnly: false,
        seed: fleet.random.next(), metrics: fleet.metrics, listener: self)
    /// Where the worker's stream is.
    var endpointInUse: EndpointID?
    private var settings = BalancingSettings()
    private var monitor: HealthMonitor
    private var dials: DialLimiter
    private var links: [EndpointID: Links] = [:]
    private var wakeUp: Instant?

    init(_ fleet: Fleet) {
        self.fleet = fleet
        (settings.idleProbeInterval, settings.idleRefreshInterval) = (.seconds(30), .seconds(300))
        (settings.reliesOnHeartbeats, settings.isProbeTimeoutFixed) = (true, fleet.rules == .impatient)
        monitor = HealthMonitor(
            settings, seeds: fleet.members.map { Seed($0.address) }, seed: fleet.random.next(), now: fleet.now)
        dials = DialLimiter(seed: fleet.random.next())
        for (status, member) in zip(monitor.status(now: fleet.now), fleet.members) { links[status.id] = Links(member) }
        change { _, _ in }
    }

    // MARK: Calls

    /// nil if the call has to wait.
    func connection(to id: EndpointID) -> FleetConnection? {
        guard let links = links[id] else { return nil }
        if let lent = links.probes, lent.onHeartbeat != nil { return lent.isResponsive ? lent : nil }
        if links.calls?.isOpen == true { return links.calls }
        guard !links.isDraining else { return nil }
        guard fleet.rules == .impatient || dials.mayDial(id, now: fleet.now) else { return nil }
        let made = FleetConnection(to: links.member)
        made.whenReady { [self] in dials.connected(id) }
        made.whenClosed { [self] in if !made.isReady { dials.failed(id, wasAccepted: made.wasAccepted, now: fleet.now) } }
        links.calls = made
        return made
    }

    func requestFailed(_ id: EndpointID, _ outcome: Outcome, successesBefore: Int) {
        change { $0.requestFailed(id, successesBefore: successesBefore, now: $1) }
    }

    func suspected(_ id: EndpointID) { change { $0.suspect(id, now: $1) } }
    func callIsLate(_ id: EndpointID, by wait: Instant.Span?) { change { $0.callIsLate(id, by: wait, now: $1) } }
    func sawBulkTransfer(_ id: EndpointID) { change { $0.sawBulkTransfer(id, now: $1) } }
    func sawTraffic() { change { $0.sawTraffic(now: $1) } }
    func identify(_ id: EndpointID) { change { $0.identify(id, now: $1) } }
    func reachedOtherCluster(_ id: EndpointID) { change { $0.reachedOtherCluster(id, now: $1) } }

    // MARK: Health

    private func change(_ body: @escaping (inout HealthMonitor, Instant) -> Void) {
        fleet.after(.seconds(0)) { [self] in
            body(&monitor, fleet.now)
            monitor.takeEffects().forEach(perform)
            guard let next = monitor.nextWakeUp, exchange(&wakeUp, with: next) != next else { return }
            fleet.after(next - fleet.now) { [self] in
                guard wakeUp == next else { return }
                wakeUp = nil
                change { $0.advance(now: $1) }
            }
        }
    }

    private func perform(_ effect: HealthEffect) {
        switch effect {
        case .probe(let id, _, let timeout): probe(id, timeout)
        case .read(let id, _, _, let timeout): read(id, timeout)
        case .subscribe(let id, _): subscribe(id)
        case .dialSpare(let address): links.values.filter { $0.member.address == address }.forEach(dialSpare)
        case .disconnect(let address):
            let affected = links.values.first { $0.member.address == address }
            affected?.probes?.close()
            if fleet.rules == .impatient { affected?.calls?.close() }
        case .listMembers(let id, _):
            let listing = MemberListing(
                clusterID: 1, members: fleet.members.map { .init(id: $0.id, clientAddresses: [$0.address]) })
            links[id]?.probes?.request { [self] in change { $0.membersListed(listing, by: id, now: $1) } }
        case .publish(let view):
            dials.update(view)
            balancer.update(view)
        case .leave(let id, let reason):
            balancer.leave(id, reason)
            if fleet.rules == .impatient || !reason.keepsConnections { links[id]?.calls?.close() }
        case .remove, .store, .note, .identified: break
        }
    }

    private func probe(_ id: EndpointID, _ timeout: Instant.Span) {
        guard let links = links[id] else { return }
        fleet.probes += 1
        let (request, connection) = (
            fleet.probes, links.probes.flatMap { $0.isOpen ? $0 : nil } ?? FleetConnection(to: links.member)
        )
        (links.request, links.probes) = (request, connection)
        func finish(_ result: ProbeResult) {
            guard links.request == request else { return }
            links.request = nil
            links.isDraining = false
            links.spare.take()?.close()
            let (heard, isInUse) = (balancer.lastHeard(id), endpointInUse == id)
            change { $0.probeFinished(id, result, lastHeard: heard, isInUse: isInUse, now: $1) }
        }
        func reportDelay() {
            guard links.request == request else { return }
            let (heard, isConnected) = (balancer.lastHeard(id), connection.isResponsive)
            change { $0.probeIsLate(id, isConnected: isConnected, lastHeard: heard, now: $1) }
            connection.checkResponsiveness()
            fleet.after(timeout, reportDelay)
        }
        fleet.after(fleet.rules == .impatient ? timeout : ConnectionTimeouts.response) {
            finish(.failed(connection.isResponsive ? .timedOut : .connectTimedOut, detail: "timed out"))
        }
        fleet.after(connection.isReady ? timeout : monitor.connectingProbeTimeout, reportDelay)
        connection.request { finish(.answered(links.member.report)) }
        connection.whenClosed { [self] in
            if links.request == request, connection.isReady { return probe(id, timeout) }
            finish(.failed(connection.hasTimedOut ? .connectTimedOut : .refused, detail: "no connection"))
        }
    }

    private func read(_ id: EndpointID, _ timeout: Instant.Span) {
        var isOver = false
        func finish(_ result: ReadResult) {
            if !exchange(&isOver, with: true) { change { $0.readFinished(id, result, now: $1) } }
        }
        guard let connection = links[id]?.probes, connection.isOpen, connection.isReady else { return finish(.inconclusive) }
        fleet.probes += 1
        fleet.after(timeout) { finish(.failed) }
        connection.request { finish(.passed) }
        connection.whenClosed { finish(.inconclusive) }
    }

    private func dialSpare(_ links: Links) {
        guard links.probes?.isReady == true, links.spare?.isOpen != true else { return }
        let spare = FleetConnection(to: links.member)
        links.spare = spare
        spare.whenReady {
            links.isDraining = links.probes?.onHeartbeat != nil
            exchange(&links.probes, with: links.spare.take())?.close()
        }
    }

    private func subscribe(_ id: EndpointID) {
        let end = { [self] in change { $0.heartbeatsEnded(id, wasRefused: false, now: $1) } }
        guard let connection = links[id]?.probes, connection.isOpen else { return end() }
        let report = connection.member.report
        connection.onHeartbeat = { [self] silent in
            balancer.countBytes(id, sent: 0, received: 1)
            change { $0.heartbeatArrived(id, report, interval: HeartbeatSchedule.interval, silentMembers: silent, now: $1) }
        }
        connection.request { connection.onHeartbeat?([]) }
        connection.whenClosed(end)
    }
}
