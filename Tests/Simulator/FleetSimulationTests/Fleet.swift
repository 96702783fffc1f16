import Host
import NIOCore
import NIOEmbedded
import Simulation
import Telemetry

/// Three members, and workers that each renew a lease through a proxy, in virtual time.
final class Fleet {
    enum Rules {
        case current
        /// The members send no heartbeats, like etcd.
        case probesOnly
        /// A seeded bug: a handshake or a probe that takes a second ends all connections to its member, calls dial without backoff, and members
        /// compute every handshake in the order of arrival.
        case impatient
    }

    enum Trouble: CaseIterable { case pause, outage, restart }

    let rules: Rules
    let size: Int
    /// The clock, and the timers of the production code.
    let loop = EmbeddedEventLoop()
    let metrics = ProxyMetrics(MetricsRegistry(), version: "")
    var random: SeededRandom
    var probes = 0
    private(set) var members: [FleetMember] = []
    private(set) var workers: [FleetWorker] = []
    private var events = EventQueue<() -> Void>()

    /// Returns once the workers have started and are quiet.
    init(size: Int, _ rules: Rules = .current, seed: UInt64) {
        (self.size, self.rules, random) = (size, rules, SeededRandom(seed: seed))
        members = (1...3).map { FleetMember($0, self) }
        for _ in 0..<size { after(draw(0..<5_000)) { [self] in workers.append(FleetWorker(FleetProxy(self))) } }
        run(seconds: 7)
        for member in members { member.isCharged = true }
        run(seconds: 13)
    }

    var now: Instant { Instant(nanoseconds: loop.now.uptimeNanoseconds) }
    var handshakes: Int { members.map(\.handshakes).reduce(0, +) }
    var connections: Int { members.flatMap(\.connections).count(where: \.isOpen) }
    var lostLeases: Int { workers.count(where: \.hasLostLease) }

    func draw(_ milliseconds: Range<Int64>) -> Instant.Span { .milliseconds(Int64.random(in: milliseconds, using: &random)) }

    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) { events.schedule(body, at: now + delay) }

    func run(seconds: Int64) { run(.seconds(seconds)) }

    func run(_ span: Instant.Span) {
        let end = now + span
        while now < end {
            // In small steps, because the loop's timers may add events.
            let next = min(events.nextTime ?? end, end, now + .milliseconds(5))
            loop.advanceTime(to: .uptimeNanoseconds(max(next, now).nanoseconds))
            while let time = events.nextTime, time <= now { events.pop()?() }
        }
    }

    /// Returns when the trouble has ended.
    func suffer(_ trouble: Trouble, at affected: [FleetMember], for span: Instant.Span) {
        for member in affected { member.begin(trouble, for: span) }
        run(span)
        // A new leader gives leases more time.
        if trouble == .restart { for worker in workers { worker.extendLease() } }
    }

    /// Drops the timers, which refer to the workers.
    func close() {
        events = EventQueue()
        for worker in workers { worker.close() }
        try? loop.syncShutdownGracefully()
        (members, workers) = ([], [])
    }
}
