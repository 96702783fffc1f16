import EtcdAPI
import Forwarding
import Host

/// A client whose watches go through a proxy: some on one stream, each held against the model. It expects what one member would do: the same IDs,
/// no response that it has not asked for, and no end while no member fails.
final class ProxiedWatcher {
    private unowned let run: SimulationRun
    private let proxy: SimulatedProxy
    private let sessions: [WatchSession]
    private var call: SimulatedWatchCall?
    private var created: [Int64: WatchSession] = [:]
    /// In the order of their creations, with the requested IDs.
    private var waiting: [(session: WatchSession, id: Int64)] = []
    private var cancelling: Set<Int64> = []
    /// Cancelled, and not created again yet.
    private var resting: [WatchSession] = []
    private var nextID: Int64 = 0
    private var lastNamedID: Int64 = 0
    private var progressRequests = 0
    /// The watchers that were created before the oldest progress request that is unanswered.
    private var askedFor: Set<Int64> = []
    private var reopenings = 0
    private let tenant: UInt8
    private let usesToken: Bool
    private let asksProgress: Bool
    /// It cancels nothing any more.
    var isQuiet = false
    /// Nobody opens a stream any more, also not one that broke a moment ago.
    private var isClosed = false

    init(_ run: SimulationRun, _ proxy: SimulatedProxy, _ number: Int, _ random: inout SeededRandom) {
        self.run = run
        self.proxy = proxy
        tenant = number == 3 ? 2 : 1
        usesToken = number == 5
        // The responses of old etcd releases are wrong for any client.
        asksProgress = number % 2 == 0 && proxy.manner != .oldEtcd
        let count = Int.random(in: 1...3, using: &random)
        sessions = (0..<count).map { place in
            var request = WatchCreateRequest(key: ProxyWorkload.key, rangeEnd: Array("proxiee".utf8))
            if place == 1 { (request.key, request.rangeEnd) = (Array("key".utf8), Array("kez".utf8)) }
            if place == 2 { request.key = ProxyWorkload.key + Array("3".utf8); request.rangeEnd = [] }
            // Mostly equal, so that they are coalesced.
            request.prevKv = Int.random(in: 0..<5, using: &random) > 0
            request.progressNotify = place == 1
            return WatchSession(number: 1000 + number * 10 + place, request: request, checker: run.log, bug: nil, isProxied: true)
        }
        open()
    }

    private func open() {
        guard call == nil, !isClosed else { return }
        reopenings += 1
        (created, waiting, cancelling, resting, nextID, progressRequests) = ([:], [], [], [], 0, 0)
        let call = SimulatedWatchCall(proxy, SimulatedMetadata(tenant: tenant, token: usesToken ? proxy.logIn() : nil)) {
            [unowned self] in
            for message in split($0) where self.call != nil { try take(unframed(message)) }
        } ended: { [unowned self] end in
            guard let ended = self.call, !ended.isClientWaiting else { return }
            if case .ended(.cannotResume(let reason)) = end, !reason.contains("unexpected"), !ended.hasMetFailure {
                throw Violation("proxy-watch", "a stream ends although its member has not failed: \(reason)")
            }
            reopenLater()
        }
        self.call = call
        call.begin()
        for session in sessions { create(session) }
    }

    private func reopenLater() {
        call.take()?.abandon()
        run.cluster.schedule(after: .milliseconds(100)) { [weak self] in self?.open() }
    }

    private func send(_ request: WatchRequest.RequestUnion) { call?.fromClient(framed(WatchRequest(requestUnion: request))) }

    private func create(_ session: WatchSession) {
        var request = session.nextRequest
        if proxy.draw(0..<3) == 0 {
            // Among the automatic ones, which then have to skip it, or negative.
            lastNamedID = max(abs(lastNamedID), nextID + Int64(sessions.count)) + 1
            if proxy.draw(0..<3) == 0 { lastNamedID.negate() }
            request.watchId = lastNamedID
        }
        waiting.append((session, request.watchId))
        send(.createRequest(request))
    }

    private func take(_ encoded: [UInt8]) throws {
        guard let response = try? WatchResponse(decoding: encoded) else {
            throw Violation("proxy-watch", "a message that cannot be read")
        }
        run.cluster.say {
            "\(call.map { "\($0)" } ?? "a call") reports watch \(response.watchId): \(response.events.count) events at "
                + "\(response.header?.revision ?? 0)\(response.created ? ", created" : "")\(response.canceled ? ", canceled" : "")"
        }
        guard FrontWatch.tenant(of: response.header) == tenant else {
            throw Violation(
                "proxy-credentials", "tenant \(tenant) receives a response for \(FrontWatch.tenant(of: response.header))")
        }
        if response.created { return try takeCreation(response) }
        if response.watchId == -1, response.events.isEmpty {
            guard progressRequests > 0 else { throw Violation("proxy-watch", "a progress response that nobody asked for") }
            progressRequests -= 1
            for id in askedFor.subtracting(cancelling).sorted() { try created[id].map { try check($0, encoded) } }
            return
        }
        guard let session = created[response.watchId] else {
            // etcd confirms the cancellation of a watcher that it has reported as compacted.
            if response.canceled, cancelling.remove(response.watchId) != nil { return }
            throw Violation("proxy-watch", "a response for watch \(response.watchId), which is none: \(response)")
        }
        let isConfirmation = response.canceled && response.compactRevision == 0 && cancelling.remove(response.watchId) != nil
        if !isConfirmation { try check(session, encoded) }
        guard response.canceled else { return }
        created[response.watchId] = nil
        if isConfirmation { resting.append(session) } else { create(session) }
    }

    private func takeCreation(_ response: WatchResponse) throws {
        guard !waiting.isEmpty else { throw Violation("proxy-watch", "a watch was created that nobody asked for") }
        var (session, id) = waiting.removeFirst()
        if response.canceled {
            guard usesToken else { throw Violation("proxy-watch", "a creation is refused: \(response.cancelReason)") }
            return reopenLater()
        }
        if id == 0 {
            while created[nextID] != nil { nextID += 1 }
            id = exchange(&nextID, with: nextID + 1)
        }
        guard response.watchId == id else { throw Violation("proxy-watch", "watch \(id) is created as \(response.watchId)") }
        created[id] = session
        askedFor.remove(id)
        session.begin(at: response.header?.revision ?? 0)
    }

    private func check(_ session: WatchSession, _ encoded: [UInt8]) throws {
        encoded.withUnsafeBytes { session.send($0) }
        if let failure = session.failure { throw Violation("proxy-watch", failure.description) }
    }

    func tick(_ random: inout SeededRandom) {
        call?.isSlow = Int.random(in: 0..<8, using: &random) == 0
        for session in exchange(&resting, with: []) { create(session) }
        switch Int.random(in: 0..<40, using: &random) {
        case 0...4: call?.watch.memberIsLeaving()
        case 5...8 where asksProgress:
            if progressRequests == 0 { askedFor = Set(created.keys) }
            progressRequests += 1
            send(.progressRequest(WatchProgressRequest()))
        case 9...18 where !isQuiet:
            guard let id = created.keys.sorted().randomElement(using: &random), cancelling.insert(id).inserted else { break }
            send(.cancelRequest(WatchCancelRequest(watchId: id)))
        case 19:
            call.take()?.abandon()
            open()
        case 20: if let call { call.call.drain(call) }
        default: break
        }
    }

    var isCaughtUp: Bool {
        waiting.isEmpty && resting.isEmpty && sessions.allSatisfy { $0.next != nil && $0.expected(upTo: .max).isEmpty }
    }

    var events: Int { sessions.reduce(0) { $0 + $1.eventCount } }

    var summary: String {
        "opened \(reopenings) times, \(waiting.count) not created, endpoint \(call?.call.endpoint?.rawValue ?? 0), next "
            + sessions.map { "\($0.next ?? 0) of \($0.expected(upTo: .max).count)" }.joined(separator: " ")
    }

    func close() {
        isClosed = true
        call.take()?.abandon()
    }
}
