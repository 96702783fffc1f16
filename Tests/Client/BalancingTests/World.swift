import Addresses
import Balancing
import Host

/// Endpoints that behave as a test says, in virtual time: answers probes and member lists, and keeps what the monitor wanted.
struct World {
    enum Behaviour: Equatable {
        case works
        case refuses
        /// Takes connections and never answers.
        case hangs
        /// Responds after so many milliseconds.
        case takes(Int64)
        case hasNoLeader
        case isLearner
        case isCorrupt
        case isStarting
        /// Its Status request fails, and its health endpoint responds.
        case passesHealthCheck
        /// Its cluster has authentication, and the proxy has no user.
        case requiresLogin
        case inCluster(UInt64)
        case inSuccessor(UInt64, of: [UInt64])
        case fails(ProbeFailure)
    }

    enum ReadBehaviour {
        case takes(Int64)
        case hangs
        /// As on a link that loses large packets.
        case hangsIfPadded
        /// As on a link with little bandwidth.
        case takesIfPadded(Int64)
        case ends(ReadResult)
    }

    static let cluster: UInt64 = 0xc1
    private(set) var now = Instant(nanoseconds: 1_000_000_000_000)
    private let start = Instant(nanoseconds: 1_000_000_000_000)
    var monitor: HealthMonitor
    var leaderID: UInt64
    var writeProblems: [EndpointAddress: String] = [:]
    var behaviours: [EndpointAddress: Behaviour] = [:]
    var memberIDs: [EndpointAddress: UInt64] = [:]
    var membersDigest = ""
    /// Endpoints that lead a cluster of their own under the same ID, with the digest of its members.
    var forks: [EndpointAddress: String] = [:]
    var knowsItWentBack: Set<EndpointAddress> = []
    var appliedIndexes: [EndpointAddress: UInt64] = [:]
    var zones: [EndpointAddress: String] = [:]
    /// What the cluster says its members are; nil: the request fails.
    var listing: MemberListing?
    var view = BalancingView()
    private(set) var left: [(address: EndpointAddress, reason: LeaveReason, at: Instant)] = []
    private(set) var events: [HealthEvent] = []
    private(set) var stored: [KnownCluster] = []
    private(set) var removed: [EndpointID] = []
    private(set) var identified: [(id: EndpointID, asOf: Instant, isAdmitted: Bool)] = []
    private(set) var probes = 0
    /// Whom the member list was asked of.
    private(set) var listers: [EndpointID] = []
    /// Endpoints at which clients have streams open.
    var inUse: Set<EndpointAddress> = []
    /// Endpoints that clients hear from all the time.
    var isHeard: Set<EndpointAddress> = [] { didSet { for address in oldValue { lastHeard[address] = now } } }
    private var lastHeard: [EndpointAddress: Instant] = [:]
    /// Endpoints whose connection responds while a probe is late.
    var acknowledgesChecks: Set<EndpointAddress> = []
    private(set) var disconnections = 0
    private(set) var subscriptions = 0
    /// Without a result, the probe waits for a member that hangs.
    private var answers: [(due: Instant, id: EndpointID, result: ProbeResult?, timeout: Instant.Span, late: Instant)] = []
    private var names: [EndpointID: EndpointAddress] = [:]
    /// How the endpoints respond to linearizable reads; like their probes by default.
    var readBehaviours: [EndpointAddress: ReadBehaviour] = [:]
    var revisions: [EndpointAddress: Int64] = [:]
    var terms: [EndpointAddress: UInt64] = [:]
    private(set) var reads = 0
    private var pendingReads: [(id: EndpointID, start: Instant, deadline: Instant, isPadded: Bool)] = []
    private static let roundTrip = Instant.Span.milliseconds(2)

    init(
        _ settings: BalancingSettings = BalancingSettings(), seeds: [Seed], known: KnownCluster? = nil, seed: UInt64 = 1,
        behaviours: [EndpointAddress: Behaviour] = [:], memberIDs: [EndpointAddress: UInt64] = [:], leaderID: UInt64 = 1
    ) {
        self.leaderID = leaderID
        self.behaviours = behaviours
        self.memberIDs = memberIDs
        monitor = HealthMonitor(settings, seeds: seeds, known: known, seed: seed, now: now)
        for (index, seed) in seeds.enumerated() { self.memberIDs[seed.address] = UInt64(index + 1) }
        drain()
    }

    static func endpoints(_ count: Int) -> [Seed] {
        (1...count).map { Seed(EndpointAddress(scheme: .http, host: "10.0.0.\($0)", port: 2379)) }
    }

    var milliseconds: Int64 { (now - start).nanoseconds / 1_000_000 }

    /// Lets time pass, event by event.
    mutating func run(_ milliseconds: Int64) {
        let end = now + .milliseconds(milliseconds)
        while true {
            let wake = monitor.nextWakeUp
            resumeProbes()
            let answer = answers.map { min($0.due, $0.late) }.min()
            let read = pendingReads.indices.map { self.end(ofRead: $0).time }.min()
            guard let next = [wake, answer, read].compactMap({ $0 }).min(), next <= end else { break }
            now = max(now, next)
            if let index = pendingReads.indices.first(where: { self.end(ofRead: $0).time <= now }) {
                let result = self.end(ofRead: index).result
                monitor.readFinished(pendingReads.remove(at: index).id, result, now: now)
            } else if let index = answers.indices.filter({ answers[$0].due <= now }).min(by: { answers[$0].due < answers[$1].due }
            ) {
                let (_, id, result, _, _) = answers.remove(at: index)
                monitor.probeFinished(
                    id, result ?? .failed(.timedOut, detail: "request timed out"), lastHeard: heard(id),
                    isInUse: names[id].map(inUse.contains) ?? false, now: now)
            } else if let index = answers.firstIndex(where: { $0.late <= now }) {
                answers[index].late = now + answers[index].timeout
                let id = answers[index].id
                let isStuck = names[id].map(acknowledgesChecks.contains) == true
                monitor.probeIsLate(id, isConnected: true, isStuck: isStuck, lastHeard: heard(id), now: now)
            } else {
                monitor.advance(now: now)
            }
            drain()
        }
        now = end
    }

    /// Each endpoint that responds sends one heartbeat, and promises the next within 4 s.
    mutating func sendHeartbeats(silentMembers: [UInt64] = []) {
        for endpoint in view.endpoints {
            guard case .answered(let report) = result(behaviours[endpoint.address] ?? .works, endpoint.address) else { continue }
            change { $0.heartbeatArrived(endpoint.id, report, interval: .seconds(4), silentMembers: silentMembers, now: $1) }
        }
    }

    mutating func run(heartbeats count: Int) {
        for _ in 0..<count {
            run(4_000)
            sendHeartbeats()
        }
    }

    private func end(ofRead index: Int) -> (time: Instant, result: ReadResult) {
        let read = pendingReads[index]
        let address = names[read.id]
        let likeProbes: ReadBehaviour =
            switch address.flatMap({ behaviours[$0] }) {
            case .hangs: .hangs
            case .takes(let milliseconds): .takes(milliseconds)
            case .refuses, .fails: .ends(.inconclusive)
            default: .ends(.passed)
            }
        return switch address.flatMap({ readBehaviours[$0] }) ?? likeProbes {
        case .takes(let milliseconds): (read.start + .milliseconds(milliseconds), .passed)
        case .hangs: (read.deadline, .failed)
        case .hangsIfPadded: read.isPadded ? (read.deadline, .failed) : (read.start + Self.roundTrip, .passed)
        case .takesIfPadded(let milliseconds):
            (read.start + (read.isPadded ? .milliseconds(milliseconds) : Self.roundTrip), .passed)
        case .ends(let result): (read.start + Self.roundTrip, result)
        }
    }

    private func heard(_ id: EndpointID) -> Instant? { names[id].flatMap { isHeard.contains($0) ? now : lastHeard[$0] } }

    private mutating func resumeProbes() {
        for index in answers.indices where answers[index].result == nil {
            guard let address = names[answers[index].id], let found = result(behaviours[address] ?? .works, address) else {
                continue
            }
            (answers[index].due, answers[index].result) = (now, found)
        }
    }

    mutating func change(_ body: (inout HealthMonitor, Instant) -> Void) {
        body(&monitor, now)
        drain()
    }

    mutating func forgetWhatHappened() {
        left = []
        events = []
        removed = []
    }

    private mutating func drain() {
        var effects = monitor.takeEffects()
        while !effects.isEmpty {
            for effect in effects { perform(effect) }
            effects = monitor.takeEffects()
        }
    }

    private mutating func perform(_ effect: HealthEffect) {
        switch effect {
        case .probe(let id, let address, let timeout):
            probes += 1
            names[id] = address
            let behaviour = behaviours[address] ?? .works
            var wait = behaviour == .hangs ? ConnectionTimeouts.response : Self.roundTrip
            if case .takes(let milliseconds) = behaviour { wait = .milliseconds(milliseconds) }
            answers.append((now + wait, id, result(behaviour, address), timeout, now + timeout))
        case .read(let id, _, let isPadded, let timeout):
            reads += 1
            pendingReads.append((id, now, now + timeout, isPadded))
        case .dialSpare: break
        case .subscribe: subscriptions += 1
        case .disconnect: disconnections += 1
        case .listMembers(let id, _):
            listers.append(id)
            monitor.membersListed(listing, by: id, now: now)
        case .publish(let view): self.view = view
        case .leave(let id, let reason):
            if let address = names[id] { left.append((address, reason, now)) }
        case .identified(let id, let time, let isAdmitted): identified.append((id, time, isAdmitted))
        case .remove(let id): removed.append(id)
        case .store(let known): stored.append(known)
        case .note(let event): events.append(event)
        }
    }

    private func result(_ behaviour: Behaviour, _ address: EndpointAddress) -> ProbeResult? {
        var report = ProbeReport()
        report.clusterID = Self.cluster
        report.memberID = memberIDs[address] ?? 99
        report.leaderID = forks[address] == nil ? leaderID : report.memberID
        report.zone = zones[address] ?? ""
        report.membersDigest = forks[address] ?? membersDigest
        report.revision = revisions[address]
        report.raftTerm = terms[address]
        report.appliedIndex = appliedIndexes[address]
        report.writeProblem = writeProblems[address]
        report.hasGoneBack = knowsItWentBack.contains(address)
        switch behaviour {
        case .works, .takes: break
        case .refuses: return .failed(.refused, detail: "connection refused")
        case .hangs: return nil
        case .fails(let failure): return .failed(failure, detail: "failed")
        case .hasNoLeader: report.leaderID = 0
        case .isStarting:
            report = ProbeReport()
            report.notReady = "quorate: starting"
            report.isStarting = true
        case .passesHealthCheck: report = ProbeReport()
        case .requiresLogin: report.requiresLogin = true
        case .isLearner: report.isLearner = true
        case .isCorrupt: report.alarms = [.corrupt]
        case .inCluster(let id): report.clusterID = id
        case .inSuccessor(let id, let predecessors): (report.clusterID, report.predecessors) = (id, predecessors)
        }
        return .answered(report)
    }

    func standing(_ address: EndpointAddress) -> Standing? { view.endpoints.first { $0.address == address }?.standing }
    func id(_ address: EndpointAddress) -> EndpointID? { view.endpoints.first { $0.address == address }?.id }
    var addresses: [EndpointAddress] { view.endpoints.map(\.address) }
}

extension EndpointAddress {
    init(_ text: String) throws { try self.init(parsing: text) }
}
