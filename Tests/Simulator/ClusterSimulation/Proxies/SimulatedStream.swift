import Balancing
import Bytes
import EtcdAPI
import Forwarding
import Host

/// What happens on a stream from a proxy to a member.
enum UpstreamEvent {
    /// The whole response of a unary call.
    case answered(FrontReply)
    case bytes([UInt8])
    case failed(Call.MemberError)
    case closed(Call.Closure)
    /// The proxy's balancer has taken the endpoint out of service.
    case left(LeaveReason)
    /// Nothing comes, and the client's own deadline has passed.
    case deadline
}

/// How a member answered a unary request, as far as proxies and clients care.
enum FrontReply: Equatable {
    case done
    /// The member is sure, and a second attempt would be told the same.
    case refused
    case unavailable
}

enum UpstreamRequest {
    case operation(Operation)
    /// An empty transaction.
    case tokenCheck
    case watch([UInt8])
    case keepAlive([UInt8])
    case lock(LockRequest)
    /// The proxy has reset the stream, or the connection has broken.
    case cancel
}

/// The metadata of a simulated call.
struct SimulatedMetadata {
    /// A field that something in front of a member authorizes by.
    var tenant: UInt8 = 0
    var token: [UInt8]?

    var credentials: WatchCredentials {
        var credentials = WatchCredentials()
        credentials.add(Array("tenant".utf8), [tenant])
        if let token { credentials.add(Array("token".utf8), token) }
        return credentials
    }
}

/// A connection from a proxy to an endpoint with one stream on it, and what the member's client port does there.
final class SimulatedStream: SideStream {
    private unowned let proxy: SimulatedProxy
    private var cluster: SimulatedCluster { proxy.cluster }
    let endpoint: EndpointID
    let upstream: ProxyUpstream
    /// nil once the proxy has no more use for the stream.
    var receiver: ((UpstreamEvent) throws -> Void)?
    /// nil until the connection is established.
    private(set) var member: SimulatedMember?
    private var life = 0
    private let metadata: SimulatedMetadata
    /// Sent before the connection is established.
    private var early: [UpstreamRequest] = []
    private var toMember: Lane<UpstreamRequest>?
    private var fromMember: Lane<UpstreamEvent>?
    private var watch: FrontWatch?
    private var lock: (any FrontLock)?
    private var hasSentLock = false
    private var renewals: [Int64] = []
    private var isRenewing = false
    private var missedPings = 0

    private static let connectTimeout = Instant.Span.seconds(1)
    /// Of clients whose requests are swallowed.
    private static let deadline = Instant.Span.seconds(2)
    /// Three unanswered pings in a row end a connection.
    private static let pingInterval = Instant.Span.seconds(5)
    private static let unavailable = UpstreamEvent.failed(Call.MemberError(.unavailable, EtcdError.noLeader.message))

    init(_ proxy: SimulatedProxy, _ endpoint: EndpointID, _ upstream: ProxyUpstream, _ metadata: SimulatedMetadata) {
        self.proxy = proxy
        self.endpoint = endpoint
        self.upstream = upstream
        self.metadata = metadata
        cluster.schedule(after: upstream.delay) { [weak self] in try self?.connect() }
    }

    var isOpen: Bool { receiver != nil }

    private func connect() throws {
        guard isOpen else { return }
        if upstream.isSilent {
            return cluster.schedule(after: Self.connectTimeout) { [weak self] in
                try self?.end(Call.Closure(.neverProcessed, connectionEnd: .connectTimedOut))
            }
        }
        guard !upstream.refuses, let member = upstream.backing else {
            return try end(Call.Closure(.neverProcessed, connectionEnd: .connectFailed))
        }
        guard try proxy.admitsConnection(to: endpoint, upstream) else {
            return try end(Call.Closure(.neverProcessed, connectionEnd: .closedByProxy))
        }
        self.member = member
        life = member.life
        let isSilent = { [upstream] in upstream.isSilent }
        // What is on its way arrives, whether or not the proxy still waits for the response.
        toMember = Lane(cluster, delay: upstream.delay, isSilent: isSilent) { [weak self] in try self?.arrive($0) }
        fromMember = Lane(cluster, delay: upstream.delay, isSilent: isSilent) { [weak self] in try self?.receiver?($0) }
        for request in exchange(&early, with: []) { toMember?.put(request) }
        ping()
    }

    func send(_ request: UpstreamRequest) {
        guard isOpen else { return }
        if case .lock = request { hasSentLock = true }
        if let toMember { toMember.put(request) } else { early.append(request) }
    }

    func send(_ messages: UnsafeRawBufferPointer) { for message in split(Array(messages)) { send(.watch(message)) } }

    func close() {
        if exchange(&hasSentLock, with: false) { toMember?.put(.cancel) }
        receiver = nil
        fromMember?.close()
        watch.take()?.close()
    }

    func end(_ closure: Call.Closure) throws {
        let receiver = receiver
        close()
        try receiver?(.closed(closure))
    }

    private func ping() {
        cluster.schedule(after: Self.pingInterval) { [weak self] in
            guard let self, isOpen, let member else { return }
            if member.life != life || !member.isRunning && !upstream.isUnplugged { return try end(Call.Closure(.connectionLost)) }
            missedPings = upstream.isSilent ? missedPings + 1 : 0
            if missedPings >= 3 { return try end(Call.Closure(.connectionLost, connectionEnd: .pingTimedOut)) }
            ping()
        }
    }

    // MARK: At the member

    private func arrive(_ request: UpstreamRequest) throws {
        guard let member, member.life == life, let process = member.process else { return }
        switch (upstream.temper, request) {
        case (_, .cancel): return lock.take()?.cancel() ?? ()
        case (.unavailable, _): return fromMember?.put(Self.unavailable) ?? ()
        case (.refusing, _): return try end(Call.Closure(.connectionLost))
        case (.swallowing, .operation), (.swallowing, .tokenCheck):
            if case .operation = request { upstream.quickAnswersElsewhere = upstream.quickAnswersElsewhere ?? 0 }
            return cluster.schedule(after: Self.deadline) { [weak self] in try self?.receiver?(.deadline) }
        case (_, .operation), (_, .tokenCheck):
            guard upstream.accepts(metadata.token) else {
                return fromMember?.put(.failed(Call.MemberError(.unauthenticated, EtcdError.invalidAuthToken.message))) ?? ()
            }
            guard case .operation(let operation) = request else { return fromMember?.put(.answered(.done)) ?? () }
            try proxy.clients.run(operation, at: member.id) { [weak self] in
                self?.fromMember?.put($0 == .unavailable ? Self.unavailable : .answered($0))
            }
        case (_, .lock(let request)):
            let isQuorate: Bool = proxy.showsQuorate(upstream) && proxy.bug != .proxyRepeatsLocks
            let port = LockPort(member, cluster)
            let respond: (FrontReply) -> Void = { [weak self] in self?.fromMember?.put(.answered($0)) }
            lock =
                isQuorate && member.claimsLockKeys
                ? ClaimingLock(request, at: port, respond: respond)
                : ReadingLock(request, at: port, keepsOldestKey: isQuorate, respond: respond)
            lock?.begin()
        case (_, .watch(let message)): try takeWatch(message, member, process)
        case (_, .keepAlive(let message)):
            guard let request = try? LeaseKeepAliveRequest(decoding: unframed(message)) else { return }
            renewals.append(request.id)
            renew()
        }
        if upstream.temper == .breaking { try end(Call.Closure(.connectionLost)) }
    }

    private func takeWatch(_ message: [UInt8], _ member: SimulatedMember, _ process: MemberProcess) throws {
        guard isOpen, var request = try? WatchRequest(decoding: unframed(message)) else { return }
        if watch == nil {
            process.hub.advance(to: process.published.view, term: process.published.status.term)
            watch = FrontWatch(process.hub, proxy, tenant: metadata.tenant) { [weak self] in self?.fromMember?.put(.bytes($0)) }
        }
        var refusal: EtcdError?
        if case .createRequest(var create) = request.requestUnion {
            if !upstream.accepts(metadata.token) { refusal = .invalidAuthToken }
            // Not what is compacted: the client would be sent back and forth.
            if upstream.temper == .repeating, create.watchId == 0,
                create.startRevision > max(1, process.published.view.compactRevision)
            {
                create.startRevision -= 1
                request = WatchRequest(requestUnion: .createRequest(create))
            }
        }
        watch?.handle(request, refusal: refusal)
    }

    /// One after the other, so that answers come in order. A member that does not lead asks the one that does.
    private func renew() {
        guard !isRenewing, let lease = renewals.first, isOpen else { return }
        guard let member, member.life == life, let leader = member.published?.status.leader,
            cluster.runningMember(leader) != nil
        else { return fromMember?.put(Self.unavailable) ?? () }
        isRenewing = true
        proxy.clients.renew(lease, at: leader) { [weak self] ttl in
            guard let self, isOpen else { return }
            guard let ttl else { return fromMember?.put(Self.unavailable) ?? () }
            isRenewing = false
            renewals.removeFirst()
            fromMember?.put(.bytes(framed(LeaseKeepAliveResponse(id: lease, ttl: ttl))))
            renew()
        }
        cluster.schedule(after: .seconds(5)) { [weak self] in
            guard let self, isOpen, isRenewing, renewals.first == lease else { return }
            fromMember?.put(Self.unavailable)
        }
    }
}

/// As it travels over gRPC.
func framed(_ message: some EtcdAPI.Message) -> [UInt8] {
    var writer = ByteWriter(capacity: 64)
    writer.framed(message.encode)
    return writer.array()
}

func unframed(_ message: [UInt8]) -> [UInt8] { Array(message.dropFirst(MessageSplitter.prefixSize)) }

/// Framed messages in a row, one by one.
func split(_ bytes: [UInt8]) -> [[UInt8]] {
    var splitter = MessageSplitter(limit: 16 << 20)
    var messages: [[UInt8]] = []
    do throws(MessageSplitter.Problem) {
        try bytes.withBytes { (raw) throws(MessageSplitter.Problem) in try splitter.take(raw) { messages.append(Array($0)) } }
    } catch { preconditionFailure("what the proxy made is framed: \(error)") }
    return messages
}
