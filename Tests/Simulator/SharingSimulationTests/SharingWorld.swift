import Bytes
import ClusterIdentity
import Enrolment
import Host
import Records
import Sharing
import Simulation
import Testing

/// Members that run the shipped state machine, with simulated files and connections.
final class SharingWorld {
    final class Host {
        var record: MemberRecord
        var files = SharedFiles()
        /// nil while the member is down.
        var machine: StateSharing?
        var run = 0
        var enforced: Set<String> = []
        var enforcedKeys: Set<String> = []
        var isServing = false
        var isDiskFull = false
        /// Responds as release 0.5.0 does, which ignores the query.
        var isOld = false
        var verifiesPeers = true
        /// Hosts reach each other only on the same side.
        var side = 0
        var isPeerPortBlocked = false

        init(_ id: UInt64) {
            record = MemberRecord(id: id, name: "m\(id)", peerURLs: ["https://m\(id):2380"])
            record.clientURLs = ["https://m\(id):2379"]
        }

        var stored: Set<String> { files.revocations?.names ?? [] }
    }

    struct Traffic {
        var requests = 0
        var connections = 0
        var fullOffers = 0
        var writes = 0
    }

    let hosts: [Host]
    let seed: UInt64
    var random: SeededRandom
    var members: [Host]
    var lossPercent = 0
    var traffic = Traffic()
    private(set) var acknowledged: Set<String> = []
    private(set) var errors: [String] = []
    private(set) var requested: [String] = []
    /// By ticket.
    private var receivers: [(_ status: Int, JSON) -> Void] = []
    private var now = Instant(nanoseconds: 1)
    private var queue = EventQueue<() -> Void>()

    init(size: Int, seed: UInt64 = 0, prepare: ([Host]) -> Void = { _ in }) {
        (self.seed, random) = (seed, SeededRandom(seed: seed))
        hosts = (1...UInt64(size)).map(Host.init)
        members = hosts
        prepare(hosts)
        hosts.forEach(start)
    }

    func run(milliseconds: Int64) {
        let end = now + .milliseconds(milliseconds)
        while let time = queue.nextTime, time <= end {
            now = time
            queue.pop()?()
        }
        now = end
    }

    func start(_ host: Host) {
        guard host.machine == nil else { return }
        var member = SharingMember(cluster: 7, own: host.record)
        (member.verifiesPeers, member.key, host.enforcedKeys) = (host.verifiesPeers, "key\(host.record.id)", [])
        host.machine = StateSharing(member, revocations: host.files.revocations ?? Revocations())
        host.enforced = host.stored
        handle(.start(members.map(\.record)), at: host)
    }

    func crash(_ host: Host) { (host.machine, host.run, host.isServing) = (nil, host.run + 1, false) }

    func revoke(_ name: String, at host: Host) { send(.revoke(name), named: name, to: host) }

    func send(_ request: RevocationRequest, named name: String, to host: Host) {
        requested.append(name)
        receivers.append { [unowned self] status, body in
            guard status == 200 else { return errors.append(body.text(of: "error")) }
            #expect(host.stored.contains(name) && host.enforced.contains(name), "seed \(seed)")
            acknowledged.insert(name)
        }
        handle(.request(request, ticket: receivers.count - 1), at: host)
    }

    func see(_ keys: [String: Set<String>], connectedProxies: Set<String> = [], at host: Host) {
        handle(.sawKeys(keys, connectedProxies: connectedProxies), at: host)
    }

    func revokeHost(_ label: String, at host: Host) {
        receivers.append { status, _ in #expect(status == 200) }
        handle(.request(.revokeHost(label), ticket: receivers.count - 1), at: host)
    }

    func requestOffer(of host: Host, _ query: String, isAuthenticated: Bool = true, receive: @escaping (JSON?) -> Void) {
        receivers.append { receive($0 == 200 ? $1 : nil) }
        handle(.offerRequest((receivers.count - 1, host.isOld ? "" : query, isAuthenticated)), at: host)
    }

    /// Unless the member crashes first.
    private func after(_ milliseconds: ClosedRange<Int64>, at host: Host, _ action: @escaping () -> Void) {
        let time = now + .milliseconds(.random(in: milliseconds, using: &random))
        queue.schedule({ [run = host.run] in if host.run == run { action() } }, at: time)
    }

    private func tick(_ host: Host) {
        let view = SharingMember.View(members: members.map(\.record), isReady: host.isServing, isLeader: host === members.first)
        handle(.tick(view, now: now), at: host)
        after(1_000...1_050, at: host) { self.tick(host) }
    }

    private func handle(_ event: StateSharing.Event, at host: Host) {
        for effect in host.machine?.handle(event) ?? [] {
            switch effect {
            case .read: after(1...100, at: host) { self.handle(.read(host.files), at: host) }
            case .write(let changes): write(changes, at: host)
            case .fetchOffer(let other, let query, let timeout):
                fetchOffer(from: hosts[Int(other.id) - 1], query, timeout, at: host)
            case .fetchNames(let other): fetchNames(from: hosts[Int(other.id) - 1], at: host)
            case .enforce(let revocations, _):
                #expect(revocations.names.isSuperset(of: host.enforced), "seed \(seed)")
                host.enforced = revocations.names
            case .enforceKeys(let keys): host.enforcedKeys = keys
            case .respond(let ticket, let status, let body): receivers[ticket](status, body)
            case .opened: after(0...0, at: host) { self.tick(host) }
            case .caughtUp: host.isServing = true
            case .warn, .replacesCorruptRecord: break
            }
        }
    }

    /// A crash may come between two files.
    private func write(_ changes: SharedFiles.Changes, at host: Host) {
        traffic.writes += 1
        after(1...200, at: host) { [self] in
            guard !host.isDiskFull else { return handle(.wrote(error: changes.revocations.map { _ in "disk full" }), at: host) }
            #expect(changes.revocations?.names.isSuperset(of: host.stored) != false, "seed \(seed)")
            host.files.revocations = changes.revocations ?? host.files.revocations
            after(1...200, at: host) {
                host.files.origin = changes.origin ?? host.files.origin
                host.files.record = changes.record.flatMap { ClusterRecord($0.json) }.map { .intact($0) } ?? host.files.record
                host.files.enforcing = changes.enforcing ?? host.files.enforcing
                self.handle(.wrote(error: nil), at: host)
            }
        }
    }

    private func reaches(_ other: Host, from host: Host) -> Bool {
        other.side == host.side && Int.random(in: 0..<100, using: &random) >= lossPercent
    }

    /// A crash or a partition shows only as a timeout.
    private func fetchOffer(from other: Host, _ query: String, _ timeout: Instant.Span, at host: Host) {
        let (run, limit) = (host.run, timeout.nanoseconds / 1_000_000)
        var isOpen = true
        func finish(_ body: JSON?) {
            if exchange(&isOpen, with: false), host.run == run { handle(.offer(from: other.record.id, body), at: host) }
        }
        func isDelivered() -> Bool { reaches(other, from: host) && !other.isPeerPortBlocked }
        traffic.requests += 1
        after(limit...limit, at: host) { finish(nil) }
        after(1...200, at: other) { [self] in
            guard isDelivered() else { return }
            requestOffer(of: other, query) { [self] body in
                if body?["revoked"] != nil { traffic.fullOffers += 1 }
                if isDelivered() { after(1...200, at: host) { finish(body) } }
            }
        }
    }

    private func fetchNames(from other: Host, at host: Host) {
        traffic.connections += 1
        var report = HolderReport(revoked: other.enforced.sorted(), connected: [], members: [])
        report.revokedKeys = other.enforcedKeys.sorted()
        let names = reaches(other, from: host) && other.isServing ? report : nil
        after(names == nil ? 2_000...2_000 : 1...1_200, at: host) {
            self.handle(
                .names(from: other.record.id, names.map { .success($0) } ?? .failure(.init("timeout", .unreachable))), at: host)
        }
    }
}
