import Activity
import EtcdAPI
import GRPC
import Host
import Member
import Telemetry
import Tenants

/// Limits that clients' requests are held to.
public struct ClientLimits: Sendable {
    /// `--max-request-bytes`: of an encoded proposal.
    public var requestBytes = 1_572_864
    /// `--max-txn-ops`
    public var transactionOperations = 128
    /// The release to behave as, for answers that changed between them.
    public var behavesAsMinor = 6
    /// `--compatibility-version` as a full triple, and Quorate's own version.
    public var etcdVersion = "3.6.14"
    /// `--zone`; empty for none.
    public var zone: String = ""
    /// The clusters that this one has replaced.
    public var predecessors: [UInt64] = []
    /// `--require-auth`
    public var requiresAuthentication: Bool = false

    public init() {}
}

/// Finds the handler of every procedure on one event loop.
public final class ClientRouter: GRPCRouter {
    public let methods: GRPCMethodTable
    let member: LoopMember
    let watches: WatchService
    let keyValues: KeyValueService
    let leases: LeaseService
    let cluster: ClusterService
    let maintenance: MaintenanceService
    let health: HealthService
    let authentication: AuthenticationService
    private let concurrency: ConcurrencyService
    private let activity: ActivityService?
    private let heartbeats: HeartbeatService?
    private let heldCalls: HeldCalls
    private let requestBytes: Int
    private let snapshotDuration: Histogram
    private let behavesAsMinor: Int
    private let requiresAuthentication: Bool
    private let onStart: (Procedure, GRPCStream) -> Void
    /// Open ones, and those that ended since they were last looked through.
    private var streamsThatWantLeader: [GRPCStream] = []
    private var leaderlessness = Leaderlessness()

    /// `wallSeconds`: seconds since 1970, which added members' ids are made of. `random`: nobody may guess its numbers. `onStart` counts calls.
    public init(
        member: LoopMember, watches: WatchService, limits: ClientLimits, metrics: ClientMetrics, passwords: Passwords,
        wallSeconds: @escaping () -> Int64, random: @escaping () -> UInt64, activity: ActivityHub? = nil,
        heartbeats: HeartbeatService? = nil, onStart: @escaping (Procedure, GRPCStream) -> Void
    ) {
        self.member = member
        self.watches = watches
        self.onStart = onStart
        behavesAsMinor = limits.behavesAsMinor
        requiresAuthentication = limits.requiresAuthentication
        keyValues = KeyValueService(member, limits, metrics.counts)
        leases = LeaseService(member)
        cluster = ClusterService(member, wallSeconds: wallSeconds)
        maintenance = MaintenanceService(member, limits, metrics)
        snapshotDuration = metrics.snapshotDuration
        health = HealthService(member)
        authentication = AuthenticationService(
            member, passwords, behavesAsMinor: limits.behavesAsMinor, random: random, wallSeconds: wallSeconds)
        concurrency = ConcurrencyService(member, watches)
        self.activity = activity.map { ActivityService(member, $0) }
        self.heartbeats = heartbeats
        heldCalls = HeldCalls(member)
        requestBytes = limits.requestBytes
        methods = Procedure.methodTable
    }

    public func handler(for method: Int, stream: GRPCStream) -> (any GRPCStreamHandler)? {
        // The table was made in the order of the procedures' raw values.
        guard let procedure = Procedure(rawValue: method) else { return nil }
        onStart(procedure, stream)
        member.leaveOldState()
        // Read once, because each read takes a lock that all event loops share.
        let published: Published = member.published
        guard let hold = published.status.hold, hold.applies(to: procedure) else { return admit(procedure, stream, published) }
        return heldCalls.add(procedure, stream, during: hold) { [unowned self] in admit(procedure, stream, member.published) }
    }

    private func admit(_ procedure: Procedure, _ stream: GRPCStream, _ published: Published) -> (any GRPCStreamHandler)? {
        if published.status.isDraining, !procedure.isAnsweredWhileDraining {
            stream.refuseForRetry("this member is leaving the cluster")
            return nil
        }
        if let refusal = refusal(of: procedure, stream, published) {
            stream.finish(refusal)
            return nil
        }
        // Most clusters have no users, and nothing more to find out here.
        guard published.hasUsers else { return route(procedure, stream, hasUsers: false) }
        return member.mustCatchUp(for: stream) ? handlerAfterCatchingUp(procedure, stream) : handler(for: procedure, stream)
    }

    /// For a call whose token this member cannot know yet.
    private func handlerAfterCatchingUp(_ procedure: Procedure, _ stream: GRPCStream) -> any GRPCStreamHandler {
        // One of the largest messages fits.
        let limit = requestBytes + 513 * 1024
        let refusal = GRPCStatus(.tooManyRequests)
        let call = DeferredCall(
            reserve: { _, total in total <= limit ? nil : refusal }, route: { [unowned self] in handler(for: procedure, stream) })
        member.submit(.readIndex) { answer in
            if case .refused(let error) = answer { stream.refuse(error) } else { call.resume(stream) }
        }
        return call
    }

    private func handler(for procedure: Procedure, _ stream: GRPCStream) -> (any GRPCStreamHandler)? {
        if let refusal = member.refusal(procedure.requiredAccess(behavesAsMinor: behavesAsMinor), of: stream) {
            stream.refuse(refusal)
            return nil
        }
        return route(procedure, stream, hasUsers: member.published.hasUsers)
    }

    private func route(_ procedure: Procedure, _ stream: GRPCStream, hasUsers: Bool) -> (any GRPCStreamHandler)? {
        if let refusal = member.refusalOfProxy(procedure, stream, hasUsers: hasUsers) {
            stream.finish(refusal)
            return nil
        }
        let handler = service(of: procedure, stream)
        if let limits = member.limits, limits.isOn, procedure.isLimited {
            return handler.map { LimitedCall(member, keyValues, limits, procedure, $0) }
        }
        guard procedure.requiredAccess(behavesAsMinor: behavesAsMinor) == .root else { return handler }
        return handler.map { RootHandler(member, $0) }
    }

    private func service(of procedure: Procedure, _ stream: GRPCStream) -> (any GRPCStreamHandler)? {
        if procedure.kind != .unary, stream.wantsLeader { streamsThatWantLeader.append(stream) }
        switch procedure {
        case .kvRange: return keyValues.ranges
        case .kvPut: return keyValues.puts
        case .kvDeleteRange: return keyValues.deletions
        case .kvTxn: return keyValues.transactions
        case .kvCompact: return keyValues.compactions
        case .watch: return watches.handler(stream)
        case .leaseGrant, .leaseRevoke, .leaseTimeToLive, .leaseLeases: return leases.unary(procedure)
        case .leaseKeepAlive: return leases.keepAlives
        case .clusterMemberAdd, .clusterMemberRemove, .clusterMemberUpdate, .clusterMemberList, .clusterMemberPromote,
            .clusterMemberReplace:
            return cluster.handler(procedure)
        case .maintenanceAlarm, .maintenanceStatus, .maintenanceDefragment, .maintenanceHash, .maintenanceHashKV,
            .maintenanceMoveLeader, .maintenanceDowngrade:
            return maintenance.handler(procedure)
        case .maintenanceSnapshot: return SnapshotHandler(member, snapshotDuration, behavesAsMinor: behavesAsMinor)
        case .healthCheck, .healthList, .healthWatch: return health.handler(procedure)
        case .authEnable, .authDisable, .authStatus, .authenticate, .authUserAdd, .authUserGet, .authUserList, .authUserDelete,
            .authUserChangePassword, .authUserGrantRole, .authUserRevokeRole, .authRoleAdd, .authRoleGet, .authRoleList,
            .authRoleDelete, .authRoleGrantPermission, .authRoleRevokePermission:
            return authentication.handler(procedure)
        case .electionCampaign, .electionProclaim, .electionLeader, .electionObserve, .electionResign, .lock, .lockUnlock:
            return concurrency.handler(procedure)
        case .activity: return activity
        case .heartbeats: return heartbeats
        case .kvRangeStream:
            return RangeStreamHandler(member, keyValues.responses, requestBytes: requestBytes, knowsLeases: behavesAsMinor < 7)
        }
    }

    /// What holds for every call before it is looked at.
    private func refusal(of procedure: Procedure, _ stream: GRPCStream, _ published: Published) -> GRPCStatus? {
        if published.status.isLearner, !procedure.isAnsweredByLearners {
            return GRPCStatus(.notSupportedForLearner, behavesAsMinor: behavesAsMinor)
        }
        if !published.status.hasLeader, stream.wantsLeader { return GRPCStatus(.noLeader) }
        return requiresAuthentication ? published.status.refusalForRequiredAuthentication(of: procedure) : nil
    }

    /// A newer state was published.
    public func advanceHealth() { health.advance() }

    /// To be called from time to time: ends streams that want a leader when there has been none for too long.
    public func lookForLeader(now: Instant, electionTimeout: Instant.Span) {
        streamsThatWantLeader.removeAll { !$0.isOpen }
        let isTooLong = leaderlessness.isTooLong(hasLeader: member.port.published.status.hasLeader, now: now, electionTimeout)
        guard isTooLong else { return }
        for stream in streamsThatWantLeader { stream.finish(GRPCStatus(.noLeader)) }
        streamsThatWantLeader = []
    }

    public func readCompleted() { member.endBurst() }
}

extension GRPCStream {
    /// Its client would rather hear of an error than wait at a member that is cut off.
    fileprivate var wantsLeader: Bool { metadata("hasleader") == "true" }
}

extension Procedure {
    /// Methods have the numbers of the procedures' raw values.
    static var methodTable: GRPCMethodTable {
        var services: [(service: String, methods: [String])] = []
        for procedure in Procedure.allCases {
            if services.last?.service == procedure.service {
                services[services.count - 1].methods.append(procedure.method)
            } else {
                services.append((procedure.service, [procedure.method]))
            }
        }
        return GRPCMethodTable(services)
    }

    fileprivate var isAnsweredWhileDraining: Bool {
        [.maintenanceStatus, .clusterMemberList, .healthCheck, .healthList, .healthWatch, .activity, .heartbeats].contains(self)
    }

    /// What etcd's interceptors let through on a learner; of ranges only serializable ones, which their handler knows.
    /// Unlike etcd also defragmentation and activity, and the login that they need once authentication is on.
    fileprivate var isAnsweredByLearners: Bool {
        switch self {
        case .maintenanceStatus, .maintenanceSnapshot, .kvRange, .healthCheck, .healthList, .healthWatch: true
        case .maintenanceDefragment, .authenticate, .activity, .heartbeats: true
        default: false
        }
    }
}

/// A unary procedure: one message in, one answer, by a shared object.
final class UnaryHandler: GRPCStreamHandler {
    private let body: (UnsafeRawBufferPointer, GRPCStream) -> Void

    init(_ body: @escaping (UnsafeRawBufferPointer, GRPCStream) -> Void) { self.body = body }

    /// `body` gets the message decoded.
    convenience init<Request: EtcdAPI.Message>(_: Request.Type, _ body: @escaping (Request, GRPCStream) -> Void) {
        self.init { message, stream in
            let request: Request
            do { request = try Request(decoding: message) } catch { return stream.refuseMalformed(error) }
            body(request, stream)
        }
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) { body(message, stream) }
}
