import EtcdAPI
import Host
import MVCC
import Member
import Raft
import StateMachine
import Testing

@testable import ClusterSimulation

/// Clients that compete for one lock, with calls that are cancelled, repeated at other members, and delivered late.
///
/// A repetition is what a proxy of any release does. It needs no sign from the first member, so both copies may run at once.
final class LockWorld {
    let cluster: SimulatedCluster
    private(set) var violations: [String] = []
    private(set) var acquisitions = 0
    private(set) var failedCalls = 0
    private var random: SeededRandom
    private var holder: Int64?
    private var nextLease: Int64 = 100
    /// The leases whose only call has failed at a member that could clean up.
    private var failed: [(lease: Int64, port: LockPort)] = []
    private var isQuiet = false
    private let name = Array("lock".utf8)

    init(_ cluster: SimulatedCluster, seed: UInt64) {
        self.cluster = cluster
        random = SeededRandom(seed: seed)
    }

    func run(seconds: Int64, crashes: Bool) throws {
        for _ in 0..<3 { withLease { self.compete(reusing: $0) } }
        for _ in 0..<2 { tryOnce() }
        for _ in 0..<seconds / 2 {
            let member = try #require(cluster.members.randomElement(using: &random))
            let links = cluster.members.filter { $0 !== member }.flatMap { [(member.id, $0.id), ($0.id, member.id)] }
            if crashes, chance(4) {
                try cluster.stop(member.id)
                try cluster.run(for: span(1..<1_000))
                try cluster.start(member.id)
            } else {
                for (from, to) in links { cluster.network.clog(from, to) }
                try cluster.run(for: chance(8) ? span(7_000..<9_000) : span(50..<900))
                for (from, to) in links { cluster.unclog(from, to) }
            }
            try cluster.run(for: span(300..<2_000))
        }
        isQuiet = true
        try cluster.run(for: .seconds(12))
        for (lease, port) in failed where port.isAlive && key(of: lease, at: port) != nil {
            violations.append("the key of lease \(lease) has outlived its only call")
        }
    }

    // MARK: clients

    /// It calls again with the same lease, whatever became of the last call.
    private func compete(reusing lease: Int64) {
        guard !isQuiet else { return }
        var isOver = false
        var copy = 0
        var cancel: () -> Void = {}
        func finish(_ port: LockPort?) {
            guard !exchange(&isOver, with: true) else { return }
            if let port { return hold(lease, at: port) { self.compete(reusing: lease) } }
            cancel()
            after(1..<200) { self.compete(reusing: lease) }
        }
        func send() {
            guard !isOver else { return }
            cancel()
            copy += 1
            cancel = call(lease) { [number = copy] port, reply in if number == copy { finish(reply == .done ? port : nil) } }
            if chance(2) { after(1..<400, send) }
        }
        send()
        after(100..<1_500) { finish(nil) }
    }

    /// It has a new lease for each call, and relies on the member to remove the key.
    private func tryOnce() {
        guard !isQuiet else { return }
        withLease { [self] lease in
            let port = anyPort()
            let canCleanUp = port.claimEra != nil && cluster.members.allSatisfy(\.claimsLockKeys) && !cluster.options.mixesRules
            var isOver = false
            func fail() {
                failedCalls += 1
                if canCleanUp { failed.append((lease, port)) }
                revoke(lease, unless: { canCleanUp && port.isAlive })
                tryOnce()
            }
            let lock = makeCall(lease, at: port) { [self] reply in
                guard !exchange(&isOver, with: true) else { return }
                if reply == .done { hold(lease, at: port, then: tryOnce) } else { fail() }
            }
            lock.begin()
            after(chance(4) ? 9_000..<10_000 : 1..<600) {
                guard !exchange(&isOver, with: true) else { return }
                lock.cancel()
                fail()
            }
        }
    }

    private func hold(_ lease: Int64, at port: LockPort, then next: @escaping () -> Void) {
        guard let state = key(of: lease, at: port) else { return violations.append("lease \(lease) got the lock without a key") }
        if let holder { violations.append("the leases \(holder) and \(lease) hold the lock together") }
        holder = lease
        acquisitions += 1
        after(1..<300) { [self] in
            holder = nil
            let key = Candidacy(name: name, lease: lease).key
            insist(.txn(.deletion(of: key, createdAt: state.created)), then: next)
        }
    }

    // MARK: calls

    /// Returns the cancellation. It arrives after its call, and both may be late.
    private func call(_ lease: Int64, respond: @escaping (LockPort, FrontReply) -> Void) -> () -> Void {
        let port = anyPort()
        let lock = makeCall(lease, at: port) { respond(port, $0) }
        let arrival = cluster.now + delay()
        cluster.schedule(at: arrival, lock.begin)
        return { [self] in cluster.schedule(at: max(arrival + .milliseconds(1), cluster.now + delay()), lock.cancel) }
    }

    private func makeCall(_ lease: Int64, at port: LockPort, respond: @escaping (FrontReply) -> Void) -> any FrontLock {
        let request = LockRequest(name: name, lease: lease)
        guard port.member.claimsLockKeys else { return ReadingLock(request, at: port, keepsOldestKey: true, respond: respond) }
        let value: [UInt8]? = chance(3) ? [UInt8.random(in: 0...1, using: &random)] : nil
        return ClaimingLock(request, value: value, at: port, respond: respond)
    }

    private func withLease(_ body: @escaping (Int64) -> Void) {
        nextLease += 1
        insist(.leaseGrant(LeaseGrantRequest(ttl: 3_600, id: nextLease))) { [lease = nextLease] in body(lease) }
    }

    private func revoke(_ lease: Int64, unless isLeftToMember: @escaping () -> Bool) {
        guard isLeftToMember() else { return insist(.leaseRevoke(LeaseRevokeRequest(id: lease))) {} }
        if !isQuiet { after(500..<600) { self.revoke(lease, unless: isLeftToMember) } }
    }

    /// Repeats an idempotent request until it is applied.
    private func insist(_ request: InternalRaftRequest.Request, then next: @escaping () -> Void) {
        var isDone = false
        func send() {
            guard !isDone else { return }
            cluster.peerCalls[cluster.propose(request, on: anyPort().member.id).call] = { answer in
                if case .applied = answer, !exchange(&isDone, with: true) { next() }
            }
            after(200..<300, send)
        }
        send()
    }

    private func key(of lease: Int64, at port: LockPort) -> KeyState? {
        let candidacy = Candidacy(name: name, lease: lease)
        return port.queue(candidacy).first { $0.key == candidacy.key }?.state
    }

    /// A member serves once it has published itself.
    private func anyPort() -> LockPort {
        let serving = cluster.members.filter { $0.published?.status.isReady == true }
        return LockPort(serving.randomElement(using: &random) ?? cluster.member(1), cluster)
    }

    private func chance(_ oneIn: Int) -> Bool { Int.random(in: 0..<oneIn, using: &random) == 0 }
    private func span(_ milliseconds: Range<Int64>) -> Instant.Span { .milliseconds(.random(in: milliseconds, using: &random)) }
    private func delay() -> Instant.Span { span(chance(3) ? 1..<1_000 : 0..<3) }
    private func after(_ milliseconds: Range<Int64>, _ body: @escaping () -> Void) {
        cluster.schedule(after: span(milliseconds), body)
    }
}
