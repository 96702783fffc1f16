import Addresses
import Balancing
import Forwarding
import Host
import Raft

/// One node-local proxy in virtual time: the real health monitor, picker, retry budget, tokens and watches, with the simulator's clock and
/// connections around them.
final class SimulatedProxy: Balancer {
    let cluster: SimulatedCluster
    let clients: Clients
    let bug: SeededBug?
    /// For traces.
    private let number: Int
    private(set) var upstreams: [ProxyUpstream]
    private(set) var counts = ProxyCounts()
    var monitor: HealthMonitor
    private var picker: Picker
    private var budget: RetryBudget
    private let ledger: RetryLedger
    private var successes: [EndpointID: Int] = [:]
    /// Requests that failed one after the other while the endpoint served.
    private var streaks: [EndpointID: Int] = [:]
    /// Five eject; those that were on their way by then may fail, too.
    private static let longestStreak = 12
    /// They take several seconds, which is enough to eject an endpoint that answers none.
    private static let mostAnswersElsewhere = 50
    private var calls: [SimulatedCall] = []
    /// Closed ones too: their requests may still be on their way.
    private var streams: [SimulatedStream] = []
    private var wakeUp: Instant?
    /// Endpoints that are not to be used while others serve, since when.
    private var badSince: [EndpointID: Instant] = [:]
    private var random: SeededRandom
    let manner: WatchManner
    /// Probes may be out of date in this, so it is drawn apart from the manner.
    private let probesShowQuorate: Bool
    private var logins = 0
    private var presentations: [[UInt8]: Instant] = [:]
    private(set) var isClosed = false
    private(set) lazy var waitingCalls = WaitingCalls(self)
    private(set) lazy var watches = WatchLoop(self, self, watchSettings, seed: random.next(), bug: bug?.shippedSwitch)
    private(set) lazy var tokens = TokenKeeper(self) { [unowned self] in present($0, at: $1, $2) }

    init(
        _ number: Int, _ cluster: SimulatedCluster, _ clients: Clients, upstreams: [ProxyUpstream], seed: UInt64, bug: SeededBug?
    ) {
        self.number = number
        self.cluster = cluster
        self.clients = clients
        self.upstreams = upstreams
        self.bug = bug
        random = SeededRandom(seed: seed)
        manner = [.quorate, .quorate, .etcd, .etcd, .oldEtcd][Int.random(in: 0..<5, using: &random)]
        probesShowQuorate = manner == .quorate || Int.random(in: 0..<4, using: &random) > 0 || bug == .proxyRepeatsLocks
        var settings = BalancingSettings()
        settings.policy = BalancingSettings.Policy.allCases[Int.random(in: 0..<3, using: &random)]
        settings.prefersLeaderForWrites = Bool.random(using: &random)
        settings.refreshInterval = .seconds(Int64.random(in: 2...30, using: &random))
        if Bool.random(using: &random) { settings.clusterID = cluster.options.clusterID }
        // Sometimes so little that runs reach it.
        let (share, perSecond) = Bool.random(using: &random) ? (0.2, 10) : (0.005, 0.5)
        budget = RetryBudget(share: share, perSecond: perSecond)
        ledger = RetryLedger(share: share, perSecond: perSecond, since: cluster.now)
        picker = Picker(settings, seed: random.next())
        monitor = HealthMonitor(
            settings, seeds: upstreams.map { Seed($0.address) }, seed: random.next(), now: cluster.now)
        obey()
    }

    func count(_ path: WritableKeyPath<ProxyCounts, Int>) { counts[keyPath: path] += 1 }

    /// Short, so that runs reach them.
    private var watchSettings: WatchLoop.Settings {
        var settings = WatchLoop.Settings()
        settings.progressInterval = .milliseconds(draw(300..<3_000))
        settings.rebalanceTime = .seconds(draw(2..<10))
        return settings
    }

    func draw(_ range: Range<Int64>) -> Int64 { Int64.random(in: range, using: &random) }

    /// For checks and clients, which the proxy's own code cannot call because they throw.
    func later(_ body: @escaping () throws -> Void) {
        cluster.schedule(after: Instant.Span(nanoseconds: 0)) { [weak self] in if self?.isClosed == false { try body() } }
    }

    // MARK: the event loop

    private final class Timer: LoopTimer {
        var body: (() -> Void)?
        func cancel() { body = nil }
    }

    var now: Instant { cluster.now }

    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) -> any LoopTimer {
        let timer = Timer()
        timer.body = body
        cluster.schedule(after: delay) { [weak self] in if self?.isClosed == false { timer.body.take()?() } }
        return timer
    }

    // MARK: choosing

    var view: BalancingView { picker.view }
    var streamTargets: [EndpointID] { picker.streamTargets }
    /// Its clients never pause for long enough.
    var isIdle: Bool { false }
    func whenAwake(_ body: @escaping () -> Void) { body() }
    func wake() {}

    func suspect(_ id: EndpointID) {
        monitor.suspect(id, now: now)
        obey()
    }

    func callIsLate(_ id: EndpointID, by wait: Instant.Span?) {
        monitor.callIsLate(id, by: wait, now: now)
        obey()
    }

    func sawBulkTransfer(_ id: EndpointID) { monitor.sawBulkTransfer(id, now: now) }

    func pick(_ kind: RequestKind, affinity: UInt64?, excluding: [EndpointID]) -> EndpointID? {
        if excluding.isEmpty {
            budget.requestStarted()
            ledger.requestStarted()
        }
        for id in picker.lastResorts { later { [weak self] in self?.suspect(id) } }
        return picker.pick(kind, affinity: affinity, excluding: excluding, now: now)
    }

    func pickInBurst(_ kind: RequestKind, at time: Instant) -> EndpointID? { pick(kind, affinity: random.next(), excluding: []) }
    func hasAnother(than ids: [EndpointID], _ kind: RequestKind) -> Bool { picker.pick(kind, excluding: ids, now: now) != nil }

    var servingUpstreams: [ProxyUpstream] { view.endpoints.filter { $0.standing == .serving }.compactMap { upstream($0.id) } }

    func upstream(_ id: EndpointID) -> ProxyUpstream? {
        guard let address = picker.endpoint(id)?.address else { return nil }
        return upstream(at: address)
    }

    func upstream(at address: EndpointAddress) -> ProxyUpstream? {
        if let known = upstreams.first(where: { $0.address == address }) { return known }
        guard let member = cluster.members.first(where: { "m\($0.id)" == address.host }) else { return nil }
        // A member that joined: the cluster's own list told of it.
        let upstream = ProxyUpstream(cluster, member: member.id)
        upstreams.append(upstream)
        return upstream
    }

    /// Requests never go to another cluster, once it is known which one is served, nor to where they only fail while others serve.
    private func checkChoice(_ upstream: ProxyUpstream, _ id: EndpointID) throws {
        let status = monitor.status(now: cluster.now)
        guard let chosen = status.first(where: { $0.id == id }) else { return }
        // One that has never answered a probe may be tried when there is nothing better.
        if let told = chosen.report?.clusterID, told != cluster.options.clusterID,
            monitor.pinnedCluster == cluster.options.clusterID
        {
            throw Violation("proxy-foreign", "a request goes to \(upstream.address), which belongs to another cluster")
        }
        if chosen.standing == .serving, let answers = upstream.quickAnswersElsewhere, answers > Self.mostAnswersElsewhere {
            throw Violation("proxy-stalled", "a request goes to \(upstream.address), while others have answered \(answers)")
        }
        guard chosen.standing == .serving, streaks[id, default: 0] >= Self.longestStreak else { return }
        throw Violation("proxy-failing", "a request goes to \(upstream.address), where \(streaks[id] ?? 0) in a row failed")
    }

    /// Calls that can go on elsewhere do not stay where nobody should be, when somebody else serves. Looked at once a second.
    func checkStays() throws {
        let status = monitor.status(now: cluster.now)
        for endpoint in status {
            let isBad = endpoint.standing == .down || endpoint.standing == .forbidden
            guard isBad, monitor.isServing else {
                badSince[endpoint.id] = nil
                continue
            }
            let since = badSince[endpoint.id] ?? cluster.now
            badSince[endpoint.id] = since
            guard cluster.now - since > .seconds(2) else { continue }
            if let call = calls.first(where: { $0.call.endpoint == endpoint.id && $0.call.kind.repeats == .always }) {
                throw Violation("proxy-stays", "\(call) stays at \(endpoint.address), which is \(endpoint.standing.name)")
            }
        }
    }

    /// Runs the check of a new connection. Throws if that lets requests through to another cluster.
    func admitsConnection(to id: EndpointID, _ upstream: ProxyUpstream) throws -> Bool {
        let reached = clusterID(at: upstream)
        var check = ClusterCheck(isGRPC: true)
        guard check.received(.cluster(reached), view.clusterRule) == .admit || bug == .proxyTrustsAddresses else {
            monitor.reachedOtherCluster(id, now: now)
            obey()
            return false
        }
        guard reached != cluster.options.clusterID, monitor.pinnedCluster == cluster.options.clusterID else { return true }
        throw Violation("proxy-foreign", "a new connection carries requests to \(upstream.address), in another cluster")
    }

    func clusterID(at upstream: ProxyUpstream) -> UInt64 {
        upstream.temper == .foreign ? 0xbad : cluster.options.clusterID
    }

    /// Behind some proxies only the first member is etcd.
    func showsQuorate(_ upstream: ProxyUpstream) -> Bool { probesShowQuorate && (manner != .oldEtcd || upstream.member != 1) }

    func mayRetry() -> Bool {
        guard budget.mayRetry(now: now) || bug == .proxyIgnoresBudget else { return false }
        counts.retries += 1
        do { try ledger.retried(now: now) } catch { later { throw error } }
        return true
    }

    /// How its endpoints stand, for people.
    var summary: String {
        monitor.status(now: cluster.now).map { endpoint in
            "\(endpoint.address) \(endpoint.standing.name), \(upstream(at: endpoint.address).map { "\($0.temper)" } ?? "nobody")"
        }.joined(separator: "; ")
    }

    // MARK: calls

    func opened(_ call: SimulatedCall) {
        counts.calls += 1
        calls.append(call)
    }

    func closed(_ call: SimulatedCall) { calls.removeAll { $0 === call } }

    func openStream(at id: EndpointID, _ metadata: SimulatedMetadata) -> SimulatedStream? {
        guard let upstream = upstream(id) else { return nil }
        do { try checkChoice(upstream, id) } catch { later { throw error } }
        if let token = metadata.token { presentations[token] = now }
        streams.append(SimulatedStream(self, id, upstream, metadata))
        return streams.last
    }

    func began(_ id: EndpointID) { picker.began(id) }

    func finished(_ id: EndpointID, _ outcome: Outcome, latency: Duration?) {
        picker.finished(id, outcome, latency: latency.map { Instant.Span($0) }, now: now)
        let isQuick = outcome == .succeeded && latency ?? .zero < .milliseconds(50)
        if upstream(id)?.temper == .sound, outcome != .abandoned {
            for upstream in upstreams {
                upstream.quickAnswersElsewhere = upstream.quickAnswersElsewhere.map { isQuick ? $0 + 1 : 0 }
            }
        }
        if outcome == .succeeded {
            successes[id, default: 0] += 1
            streaks[id] = 0
        } else if outcome.isFailure {
            counts.failures += 1
            streaks[id, default: 0] += 1
            if bug == .proxyBelievesProbes { return }
            monitor.requestFailed(
                id, successesBefore: successes.removeValue(forKey: id) ?? 0, now: cluster.now)
            obey()
        }
    }

    // MARK: tokens

    /// A token that every endpoint knows.
    func logIn() -> [UInt8] {
        logins += 1
        let token = Array("token.\(logins)".utf8)
        for upstream in upstreams { upstream.tokens[token] = now + ProxyUpstream.tokenLifetime }
        return token
    }

    func lastPresentation(of token: [UInt8]) -> Instant { presentations[token] ?? Instant(nanoseconds: 0) }

    private func present(_ token: SimpleToken, at id: EndpointID, _ completion: @escaping (Bool?) -> Void) {
        guard let stream = openStream(at: id, SimulatedMetadata(token: token.bytes)) else { return completion(nil) }
        stream.receiver = { [unowned stream] event in
            stream.close()
            switch event {
            case .answered: completion(true)
            case .failed(let error) where error.code == .unauthenticated: completion(false)
            default: completion(nil)
            }
        }
        stream.send(.tokenCheck)
    }

    // MARK: members

    /// Its process is gone: sometimes every connection is told, sometimes the machine with it.
    func memberEnded(_ member: SimulatedMember) {
        guard let upstream = upstreams.first(where: { $0.member == member.id }) else { return }
        upstream.tokens = [:]
        upstream.isUnplugged = Int.random(in: 0..<3, using: &random) == 0
        guard !upstream.isUnplugged else { return }
        for stream in streams where stream.isOpen && stream.member === member {
            cluster.schedule(after: upstream.delay) { try stream.end(Call.Closure(.connectionLost)) }
        }
    }

    /// More than half of the endpoints belong to the cluster, so that is the one that is served.
    func checkCluster() throws {
        let own = monitor.status(now: cluster.now).count { $0.report?.clusterID == cluster.options.clusterID }
        guard own * 2 > monitor.status(now: cluster.now).count, monitor.pinnedCluster != cluster.options.clusterID else { return }
        throw Violation("proxy-foreign", "cluster \(monitor.pinnedCluster ?? 0) is served, where most endpoints are of another")
    }

    func memberStarted(_ member: SimulatedMember) { upstreams.first { $0.member == member.id }?.isUnplugged = false }

    /// Breaks reference cycles of what may still have been on its way.
    func close() {
        isClosed = true
        for call in calls { call.abandon() }
        for stream in exchange(&streams, with: []) { stream.close() }
    }

    /// What an operator does for a proxy that knows nobody of the cluster any more: all its endpoints were replaced before it asked for the
    /// list again, or a list of the past was the last it got.
    func nameMembersIfLost() {
        guard let members = cluster.leaders.first?.published?.status.membership.members.map(\.id) else { return }
        let addresses = members.map { ProxyUpstream(cluster, member: $0).address }
        guard !monitor.status(now: cluster.now).contains(where: { addresses.contains($0.address) }) else { return }
        monitor.seedsChanged(addresses.map { Seed($0) }, now: cluster.now)
        obey()
    }

    // MARK: health

    func obey() {
        for effect in monitor.takeEffects() { carryOut(effect) }
        guard let next = monitor.nextWakeUp, wakeUp.map({ next < $0 }) ?? true else { return }
        wakeUp = next
        cluster.schedule(at: next) { [weak self] in
            guard let self, wakeUp == next else { return }
            wakeUp = nil
            monitor.advance(now: cluster.now)
            obey()
        }
    }

    private func carryOut(_ effect: HealthEffect) {
        switch effect {
        case .probe(let id, let address, let timeout): probe(id, address, timeout)
        case .read(let id, let address, _, let timeout): if bug != .proxySendsNoReads { read(id, address, timeout) }
        case .listMembers(let id, let address): listMembers(id, address)
        case .publish(let view):
            // Calls rightly go to a last resort during a gap that falls between two checks.
            if !view.endpoints.contains(where: { $0.standing == .serving }) { badSince = [:] }
            picker.update(bug == .proxyTakesForeign ? SeededBug.allowingForeign(view) : view)
            watches.viewChanged()
        case .leave(let id, let reason):
            if bug == .proxyStaysAtHung { return }
            counts.left += 1
            watches.endpointLeft(id)
            // The loops are told by way of their own threads.
            cluster.schedule(after: Instant.Span(nanoseconds: 20_000)) { [weak self] in
                for stream in self?.streams ?? [] where stream.endpoint == id { try stream.receiver?(.left(reason)) }
            }
        case .remove(let id): successes[id] = nil
        case .store, .dialSpare, .disconnect, .subscribe, .identified: break
        case .note(let event):
            cluster.say { [number] in "proxy \(number): \(event)" }
            if case .standingChanged(let address, _, .serving, _) = event {
                for endpoint in monitor.status(now: cluster.now) where endpoint.address == address { streaks[endpoint.id] = 0 }
            }
        }
    }
}
