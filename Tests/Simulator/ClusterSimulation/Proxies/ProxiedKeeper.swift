import EtcdAPI
import Host

/// A client that keeps a lease alive through a proxy: an answer for each request, in order, and none besides.
final class ProxiedKeeper {
    private unowned let run: SimulationRun
    private let proxy: SimulatedProxy
    private let lease: Int64
    private var call: SimulatedKeepAliveCall?
    /// Times of the requests on the present stream that are not answered.
    private var unanswered: [Instant] = []
    private(set) var answers = 0
    /// Nothing new is asked: what was asked has to be answered.
    private var isQuiet = false
    private var isStopped = false
    private var ticks = 0
    private static let ttl: Int64 = 9
    private static let patience = Instant.Span.seconds(40)

    init(_ run: SimulationRun, _ proxy: SimulatedProxy, lease: Int64) throws {
        self.run = run
        self.proxy = proxy
        self.lease = lease
    }

    private func open() {
        guard call == nil, !isStopped else { return }
        unanswered = []
        let call = SimulatedKeepAliveCall(proxy) { [unowned self] in
            try heard($0)
        } ended: { [unowned self] _ in
            self.call = nil
        }
        self.call = call
        call.begin()
    }

    private func heard(_ message: [UInt8]) throws {
        guard let response = try? LeaseKeepAliveResponse(decoding: unframed(message)) else {
            throw Violation("proxy-keep-alive", "a message that cannot be read")
        }
        guard !unanswered.isEmpty else { throw Violation("proxy-keep-alive", "lease \(lease) is answered without a request") }
        guard response.id == lease else { throw Violation("proxy-keep-alive", "lease \(response.id) instead of \(lease)") }
        unanswered.removeFirst()
        answers += 1
        // Expired while nobody could renew it: granted again with the next tick.
        if response.ttl == 0 { try grant() }
    }

    private func grant() throws {
        guard !isStopped, let leader = run.cluster.leaders.first else { return }
        try run.clients.run(.propose(.leaseGrant(LeaseGrantRequest(ttl: Self.ttl, id: lease))), at: leader.id)
    }

    private func ask() throws {
        open()
        guard let call, unanswered.count < 64 else { return }
        unanswered.append(run.cluster.now)
        try call.fromClient(framed(LeaseKeepAliveRequest(id: lease)))
    }

    func tick() throws {
        guard !isStopped else { return }
        if ticks == 0 { try grant() }
        ticks += 1
        if let first = unanswered.first, call != nil, run.cluster.now - first > Self.patience {
            throw Violation(
                "proxy-starved", "a keep-alive of lease \(lease) has no answer after \((run.cluster.now - first).seconds) s")
        }
        // A stream that broke forgets what it was asked.
        if isQuiet ? call == nil : ticks % 3 == 0 { try ask() }
    }

    func askAfterHealing() throws {
        isQuiet = true
        try ask()
    }

    /// Every request on the stream has its answer.
    var isAnswered: Bool { call != nil && unanswered.isEmpty }

    func stop() {
        isStopped = true
        call?.abandon()
        call = nil
    }
}
