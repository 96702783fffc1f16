import Addresses
import Balancing
import ClientAPI
import EtcdAPI
import Host

/// A member's CPU and connections. Costs are scaled so that one handshake with every worker takes five seconds.
final class FleetMember {
    /// In microseconds of a real member.
    enum Cost: Int64 {
        case handshake = 2_000
        case request = 150
        case frame = 25
    }

    private typealias Job = (cost: Cost, connection: FleetConnection, done: () -> Void)

    let id: UInt64
    let address: EndpointAddress
    unowned let fleet: Fleet
    /// Workers start without cost, as if they had come over days.
    var isCharged = false
    private(set) var handshakes = 0
    private(set) var connections: [FleetConnection] = []
    private var ends: [Fleet.Trouble: Instant] = [:]
    private var requests: ArraySlice<Job> = []
    private var arrivals: ArraySlice<Job> = []
    private var isBusy = false
    private var schedule = HeartbeatSchedule()

    init(_ id: UInt64, _ fleet: Fleet) {
        (self.id, self.fleet) = (id, fleet)
        address = EndpointAddress(scheme: .https, host: "m\(id)", port: 2379)
        fleet.after(fleet.draw(0..<4_000), tick)
    }

    var report: ProbeReport {
        var report = ProbeReport()
        (report.clusterID, report.memberID, report.leaderID) = (1, id, 1)
        report.membersDigest = fleet.rules == .current ? "members" : ""
        return report
    }

    func has(_ trouble: Fleet.Trouble, at time: Instant? = nil) -> Bool { ends[trouble].map { time ?? fleet.now < $0 } ?? false }

    func begin(_ trouble: Fleet.Trouble, for span: Instant.Span) {
        ends[trouble] = fleet.now + span
        fleet.after(span, work)
        guard trouble == .restart else { return }
        (requests, arrivals) = ([], [])
        for connection in exchange(&connections, with: []) { connection.respond { connection.close() } }
    }

    func accept(_ connection: FleetConnection) { connections.append(connection) }

    func enqueue(_ cost: Cost, for connection: FleetConnection, _ done: @escaping () -> Void) {
        guard !has(.restart) else { return }
        if cost == .handshake, fleet.rules != .impatient {
            arrivals.append((cost, connection, done))
        } else {
            requests.append((cost, connection, done))
        }
        work()
    }

    private func work() {
        guard !isBusy, !has(.pause) else { return }
        arrivals = arrivals.drop { !$0.connection.isOpen }
        guard let job = requests.popFirst() ?? arrivals.popFirst() else { return }
        isBusy = true
        if job.cost == .handshake, isCharged { handshakes += 1 }
        let scale = isCharged ? 5_000_000_000 / (Int64(fleet.size) * Cost.handshake.rawValue) : 0
        fleet.after(Instant.Span(nanoseconds: job.cost.rawValue * scale)) { [self] in
            isBusy = false
            job.done()
            work()
        }
    }

    private func tick() {
        fleet.after(.milliseconds(500), tick)
        var heartbeat = MemberHeartbeat()
        heartbeat.silentMembers = fleet.members.filter { $0.has(.pause) || $0.has(.restart) }.map(\.id)
        guard !heartbeat.silentMembers.contains(id), schedule.check(heartbeat, now: fleet.now) != nil else { return }
        connections.removeAll { !$0.isOpen }
        for connection in connections where connection.onHeartbeat != nil {
            enqueue(.frame, for: connection) { connection.respond { connection.onHeartbeat?(heartbeat.silentMembers) } }
        }
    }
}
