import Authentication
import EtcdAPI
import Host
import MVCC
import NIOCore
import Records
import StateMachine
import StoreTestKit
import Synchronization
import Telemetry

@testable import ClientAPI
@testable import Member

/// A member that only notes what it is asked, in virtual time.
final class ScriptedMember: MemberPort {
    struct State {
        var requests: [ClientRequest] = []
        var published: Published
        var stall: Instant.Span?
        var othersCanServe = true
        var hasLostDirectory = false
        var failure: String?
        var renewals: [(leases: [Int64], promise: EventLoopPromise<[MemberAnswer]>)] = []
    }

    let state: Mutex<State>

    init() throws {
        let status = MemberStatus(
            clusterID: 9, memberID: 7, role: .leader, leader: 7, term: 2, commitIndex: 5, appliedIndex: 5, isLearner: false,
            isOnlyVoter: true, membership: MembershipRecord(), alarms: [], pageFileSize: 0, pageFileSizeInUse: 0, quota: nil,
            leaseCount: 0, keyCount: 0, authentication: AuthenticationTable(), isReady: true, hasJoined: true,
            isCompacting: false,
            storedHashes: [],
            counts: .init())
        state = Mutex(State(published: Published(view: try TestStore().view, status: status)))
    }

    var published: Published { state.withLock { $0.published } }
    var stall: Instant.Span? {
        get { state.withLock { $0.stall } }
        set { state.withLock { $0.stall = newValue } }
    }
    var now: Instant { Instant(nanoseconds: 0) }
    var isComputing: Bool { false }
    var othersCanServe: Bool { state.withLock { $0.othersCanServe } }
    var hasLostDirectory: Bool { state.withLock { $0.hasLostDirectory } }
    var requests: [ClientRequest] { state.withLock { $0.requests } }

    func post(_ requests: [ClientRequest]) { state.withLock { $0.requests += requests } }
    func askLeader(_ question: LeaderQuestion, on eventLoop: any EventLoop) -> EventLoopFuture<MemberAnswer> {
        eventLoop.makeSucceededFuture(.refused(.noLeader))
    }
    /// Renewals wait until a test answers them.
    func renew(_ leases: [Int64], on eventLoop: any EventLoop) -> EventLoopFuture<[MemberAnswer]> {
        let promise = eventLoop.makePromise(of: [MemberAnswer].self)
        state.withLock { $0.renewals.append((leases, promise)) }
        return promise.futureResult
    }
    var renewals: [(leases: [Int64], promise: EventLoopPromise<[MemberAnswer]>)] { state.withLock { $0.renewals } }
    let readQueues = ReadQueues()
    let backgroundBudget = BackgroundBudget()
    func yielding<Value>(_ step: () throws -> Value) rethrows -> Value { try step() }
    func hash<Hashing: IncrementalHash>(
        _ priority: BackgroundBudget.Priority, on eventLoop: any EventLoop, _ start: @escaping @Sendable () throws -> Hashing
    ) -> EventLoopFuture<Hashing.Hashes> {
        eventLoop.makeCompletedFuture {
            var hashing = try start()
            return try hashing.finish()
        }
    }
    func fail(_ reason: String) { state.withLock { $0.failure = reason } }

    func read<Value: Sendable>(
        _ pool: ReadPool, on eventLoop: any EventLoop, _ body: @escaping @Sendable () throws -> Value
    ) -> EventLoopFuture<Value> {
        eventLoop.makeCompletedFuture { try body() }
    }
}

extension MemberAnswer {
    var refusal: EtcdError? { if case .refused(let error) = self { error } else { nil } }
}

extension HealthPages {
    static func of(_ port: ScriptedMember) -> HealthPages {
        let registry = MetricsRegistry()
        let metrics = MemberMetrics(registry, etcdVersion: "3.6.14", version: "1", methods: [], grpcShards: 1, extensive: false)
        return HealthPages(
            port: port, registry: registry, health: metrics.health, etcdVersion: "3.6.14", behavesAsMinor: 6, version: "1",
            refreshMetrics: {}, summary: { .init() })
    }
}

extension Passwords {
    /// As cheap as bcrypt can be.
    static let quick = Passwords(PasswordWorkers(threads: 1), cost: 4) { _, _ in }
}
