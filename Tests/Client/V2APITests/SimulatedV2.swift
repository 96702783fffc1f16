import Bytes
import ClusterAccess
import EtcdAPI
import Host

@testable import ClusterSimulation
@testable import V2API

/// A store, and pending steps that run in a random order.
final class SimulatedWorld {
    var store = StoreModel(smallestTTL: 1)
    var random: SeededRandom
    var hasFaults = true
    var rules = SimulatedRules()
    /// Calls of all kinds, and transactions that would take a Raft entry.
    var (calls, proposals) = (0, 0)
    var now = Instant(nanoseconds: 0)
    /// Counts restores, which end all watches.
    private(set) var epoch = 0
    /// Otherwise timers fire only when nothing else is left to do.
    var timersRace = true
    private var timers: [() -> Void] = []
    private(set) var proxies: [V2Service] = []
    private var steps: [() -> Void] = []
    private var parked: [() -> Void] = []
    private var lastLease: Int64 = 0

    init(seed: UInt64, proxies count: Int = 3) {
        random = SeededRandom(seed: seed)
        proxies = (0..<count).map { _ in
            V2Service(layout: V2Layout(prefix: Array("/v2".utf8)), isReadOnly: false, proxyHasIdentity: false, schedule: later)
        }
    }

    @discardableResult
    func send(_ method: String, _ key: String, _ query: String, as user: String? = nil) -> SimulatedExchange {
        let exchange = SimulatedExchange(self)
        let login = user.map { "Basic " + GoJSON.base64(Array("\($0):pw".utf8)).filter { $0 != "\"" } }
        let request = V2Service.Request(method: method, path: "/v2/keys" + key, query: query, body: []) {
            $0 == "authorization" ? login : nil
        }
        proxies.randomElement(using: &random)?.respond(to: request, exchange)
        return exchange
    }

    /// Sends a request, and runs until nothing is left to do.
    @discardableResult
    func ask(_ method: String, _ key: String, _ query: String = "", as user: String? = nil) -> JSON {
        let exchange = send(method, key, query, as: user)
        run()
        return exchange.lines.first ?? .null
    }

    /// With bumped and compacted revisions.
    func restore(_ backup: StoreModel) {
        let newest = exchange(&store, with: backup).revision
        while store.revision < newest + 3 { apply(.put(PutRequest(key: [1]))) }
        apply(.compaction(CompactionRequest(revision: store.revision)))
        epoch += 1
    }

    func startTimer(_ step: @escaping () -> Void) { if timersRace { later(step) } else { timers.append(step) } }

    func oneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }
    func later(_ step: @escaping () -> Void) { steps.append(step) }
    func afterNextWrite(_ step: @escaping () -> Void) { parked.append(step) }

    func run(steps count: Int = .max) {
        for _ in 0..<count {
            if steps.isEmpty { steps = exchange(&timers, with: []) }
            guard !steps.isEmpty else { return }
            steps.remove(at: Int.random(in: steps.indices, using: &random))()
        }
    }

    @discardableResult
    func apply(_ request: InternalRaftRequest.Request) -> ModelReply? {
        steps += exchange(&parked, with: [])
        return store.apply(request)
    }

    func expireLease() {
        if let id = store.leases.keys.sorted().randomElement(using: &random) { apply(.leaseRevoke(LeaseRevokeRequest(id: id))) }
    }

    func answer(_ procedure: Procedure, _ bytes: [UInt8], user: String?) throws -> Result<[UInt8], V3Error> {
        calls += 1
        let request: InternalRaftRequest.Request
        switch procedure {
        case .authenticate:
            return .success(AuthenticateResponse(token: try AuthenticateRequest(decoding: bytes).name).encoded())
        case .leaseTimeToLive:
            let ttl = store.leases[try LeaseTimeToLiveRequest(decoding: bytes).id] ?? -1
            return .success(LeaseTimeToLiveResponse(ttl: ttl - 1, grantedTTL: ttl).encoded())
        case .kvRange:
            var range = try RangeRequest(decoding: bytes)
            guard rules.allows(user, range.key, range.rangeEnd) else { return .failure(V3Error(.permissionDenied)) }
            // So that small directories take several pages.
            range.limit = min(range.limit, .random(in: 1...9, using: &random))
            return store.range(range, current: store.revision, compactRevision: store.compactRevision).map { $0.encoded() }
                .mapError(V3Error.init)
        case .leaseGrant:
            lastLease += 1
            request = .leaseGrant(LeaseGrantRequest(ttl: try LeaseGrantRequest(decoding: bytes).ttl, id: lastLease))
        case .leaseRevoke:
            let revoke = try LeaseRevokeRequest(decoding: bytes)
            guard store.keys(of: revoke.id).isEmpty else { throw V3Error(.internal, "revoked a lease that has keys") }
            request = .leaseRevoke(revoke)
        default:
            let transaction = try TxnRequest(decoding: bytes)
            if !transaction.compare.isEmpty || !transaction.failure.isEmpty { proposals += 1 }
            if let refusal = rules.refusal(of: transaction, by: user, in: store) { return .failure(refusal) }
            request = .txn(transaction)
        }
        switch apply(request) {
        case .txn(let response): return .success(response.encoded())
        case .grant(let id, let ttl): return .success(LeaseGrantResponse(id: id, ttl: ttl).encoded())
        case .refused(let error): return .failure(V3Error(error))
        default: return .success([])
        }
    }
}

/// One request's connection to its client and to the store.
final class SimulatedExchange: V2Transport {
    private let world: SimulatedWorld
    private var watchers: [(request: WatchCreateRequest, position: Int?)] = []
    private(set) var status: Int?
    private(set) var lines: [JSON] = []
    private(set) var problems: [String] = []
    private(set) var isClientWaiting = true
    private(set) var index: Int64 = 0
    private(set) var wasAborted = false
    var onEnd: (() -> Void)?
    private var watch: (user: String?, epoch: Int) = (nil, 0)
    /// The watcher whose response has further fragments.
    private var fragmented: Int?
    var now: Instant { world.now }
    let wallTime: Int64 = 1_000_000
    let hasLeader = true

    init(_ world: SimulatedWorld) { self.world = world }

    func hold(_ bytes: Int) -> V3Error? { world.hasFaults && world.oneIn(60) ? .shortOfMemory : nil }

    func call(
        _ procedure: Procedure, _ request: [UInt8], token: String?, _ completion: @escaping (Result<[UInt8], V3Error>) -> Void
    ) {
        let (isLost, isApplied) = (world.hasFaults && world.oneIn(40), world.oneIn(2))
        if isLost { world.later { completion(.failure(V3Error(.timeout))) } }
        guard !isLost || isApplied else { return }
        // A lost request may be applied after its failure has been reported.
        world.later { [self] in
            do {
                let result = try world.answer(procedure, request, user: token)
                if !isLost { world.later { completion(result) } }
            } catch { problems.append("\(error)") }
        }
    }

    func respond(_ response: V2Response) {
        begin(response)
        write(response.body)
        end()
    }

    func begin(_ head: V2Response) {
        if status != nil { problems.append("a second head") }
        status = head.status
        index = head.fields.first { $0.name == "X-Etcd-Index" }.flatMap { Int64($0.value) } ?? 0
    }

    func end() {
        isClientWaiting = false
        world.later { self.onEnd.take()?() }
    }

    func abort() {
        wasAborted = true
        end()
    }

    func write(_ bytes: [UInt8]) { lines.append((try? JSON(parsing: bytes)) ?? .null) }
    func whenWritable(_ body: @escaping () -> Void) { world.later(body) }
    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) { world.startTimer { if self.isClientWaiting { body() } } }

    func openWatch(_ requests: [WatchRequest], token: String?) {
        (watch, fragmented) = ((token, world.epoch), nil)
        watchers = requests.compactMap { if case .createRequest(let create)? = $0.requestUnion { (create, nil) } else { nil } }
    }

    /// Watchers take turns at random, and a revision may be split into fragments.
    func nextWatchResponse(_ completion: @escaping (Result<WatchResponse, V3Error>) -> Void) {
        if watch.epoch != world.epoch || world.hasFaults && world.oneIn(30) {
            return world.later { completion(.failure(V3Error(.noLeader))) }
        }
        if let id = watchers.firstIndex(where: { $0.position == nil }) {
            let request = watchers[id].request
            watchers[id].position = world.store.firstChange(from: request.startRevision)
            var response = WatchResponse(watchId: Int64(id), created: true)
            if !world.rules.allows(watch.user, request.key, request.rangeEnd) {
                (response.canceled, response.cancelReason) = (true, EtcdError.permissionDenied.message)
            } else if request.startRevision < world.store.compactRevision {
                (response.canceled, response.compactRevision) = (true, world.store.compactRevision)
            }
            return world.later { completion(.success(response)) }
        }
        for id in fragmented.map({ [$0] }) ?? watchers.indices.shuffled(using: &world.random) {
            let (request, changes) = (watchers[id].request, world.store.changes)
            let count = Int.random(in: 1...6, using: &world.random)
            var found: [Int] = []
            for position in (watchers[id].position ?? 0)..<changes.count
            where StoreModel.isInside(changes[position].value.key, request.key, request.rangeEnd)
                && !(changes[position].isDeletion && request.filters.contains(.nodelete))
            {
                found.append(position)
                if found.count > count { break }
            }
            guard let last = found.prefix(count).last else {
                watchers[id].position = max(changes.count, watchers[id].position ?? 0)
                continue
            }
            watchers[id].position = last + 1
            var response = WatchResponse(watchId: Int64(id))
            response.events = found.prefix(count).map {
                Event(type: changes[$0].isDeletion ? .delete : .put, kv: changes[$0].value)
            }
            response.fragment = found.count > count && changes[found[count]].revision == changes[last].revision
            fragmented = response.fragment ? id : nil
            return world.later { completion(.success(response)) }
        }
        world.afterNextWrite { [self] in nextWatchResponse(completion) }
    }
}
