import Bytes
import EtcdAPI
import Host

@testable import ClusterSimulation
@testable import V2API

/// A store, and pending steps that run in a random order.
final class SimulatedWorld {
    var store = StoreModel(smallestTTL: 1)
    var random: SeededRandom
    var hasFaults = true
    private var steps: [() -> Void] = []
    private var parked: [() -> Void] = []
    private var lastLease: Int64 = 0

    init(seed: UInt64) { random = SeededRandom(seed: seed) }

    func oneIn(_ count: Int) -> Bool { Int.random(in: 0..<count, using: &random) == 0 }
    func later(_ step: @escaping () -> Void) { steps.append(step) }
    func afterNextWrite(_ step: @escaping () -> Void) { parked.append(step) }

    func run(steps count: Int = .max) {
        for _ in 0..<count {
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

    func answer(_ procedure: Procedure, _ bytes: [UInt8]) throws -> Result<[UInt8], V3Error> {
        let request: InternalRaftRequest.Request
        switch procedure {
        case .kvRange:
            var range = try RangeRequest(decoding: bytes)
            // So that small directories take several pages.
            range.limit = min(range.limit, .random(in: 1...9, using: &random))
            return store.range(range, current: store.revision, compactRevision: 0).map { $0.encoded() }.mapError(V3Error.init)
        case .leaseGrant:
            lastLease += 1
            request = .leaseGrant(LeaseGrantRequest(ttl: try LeaseGrantRequest(decoding: bytes).ttl, id: lastLease))
        case .leaseRevoke:
            let revoke = try LeaseRevokeRequest(decoding: bytes)
            guard store.keys(of: revoke.id).isEmpty else { throw V3Error(.internal, "revoked a lease that has keys") }
            request = .leaseRevoke(revoke)
        default: request = .txn(try TxnRequest(decoding: bytes))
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
    let now = Instant(nanoseconds: 0)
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
                let result = try world.answer(procedure, request)
                if !isLost { world.later { completion(result) } }
            } catch { problems.append("\(error)") }
        }
    }

    func respond(_ response: V2Response) {
        begin(response)
        write(response.body)
        end()
    }

    func begin(_ head: V2Response) { status = head.status }
    func write(_ bytes: [UInt8]) { lines.append((try? JSON(parsing: bytes)) ?? .null) }
    func end() { isClientWaiting = false }
    func abort() { problems.append("aborted") }
    func whenWritable(_ body: @escaping () -> Void) { world.later(body) }
    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) { world.later { if self.isClientWaiting { body() } } }

    func openWatch(_ requests: [WatchRequest], token: String?) {
        watchers = requests.compactMap { if case .createRequest(let create)? = $0.requestUnion { (create, nil) } else { nil } }
    }

    /// Watchers take turns at random, and a revision may be split over responses.
    func nextWatchResponse(_ completion: @escaping (Result<WatchResponse, V3Error>) -> Void) {
        if world.hasFaults, world.oneIn(30) { return world.later { completion(.failure(V3Error(.noLeader))) } }
        if let id = watchers.firstIndex(where: { $0.position == nil }) {
            watchers[id].position = world.store.firstChange(from: watchers[id].request.startRevision)
            return world.later { completion(.success(WatchResponse(watchId: Int64(id), created: true))) }
        }
        for id in watchers.indices.shuffled(using: &world.random) {
            let (request, changes) = (watchers[id].request, world.store.changes)
            let found = ((watchers[id].position ?? 0)..<changes.count).filter {
                StoreModel.isInside(changes[$0].value.key, request.key, request.rangeEnd)
                    && !(changes[$0].isDeletion && request.filters.contains(.nodelete))
            }.prefix(.random(in: 1...6, using: &world.random))
            guard let last = found.last else { continue }
            watchers[id].position = last + 1
            let events = found.map { Event(type: changes[$0].isDeletion ? .delete : .put, kv: changes[$0].value) }
            return world.later { completion(.success(WatchResponse(watchId: Int64(id), events: events))) }
        }
        world.afterNextWrite { [self] in nextWatchResponse(completion) }
    }
}
