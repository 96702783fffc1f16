import ClientAPI
import Glibc
import HTTP
import LinuxHost
import NIOCore
import Polling
import Synchronization

/// Answers on a member's sockets while it has no data yet to answer from, which reading a long log may take minutes: the process lives,
/// and everything else has to wait.
///
/// A start that is over soon keeps whoever dials meanwhile waiting instead, and then serves them. gRPC clients with TLS wait during a
/// long start too (``DeferredHandshakes``), unless the member has a reason to report, such as a repair.
final class Doorkeeper: Sendable {
    private typealias Copy = (descriptor: CInt, options: ListenOptions, original: MemberSockets.Socket)

    private struct State {
        /// The sockets on which it does not respond yet.
        var waiting: [Copy]
        var endpoints: [ServerEndpoint] = []
        var isGone: Bool = false
    }

    /// Less than any probe waits for its answer.
    private static let patience = TimeAmount.milliseconds(800)
    /// Longer than a running peer on the same network takes to respond.
    private static let patienceOfPeers: TimeAmount = .milliseconds(100)

    private let server: HTTPServer
    /// Only the peer port has routes beyond the health endpoints.
    private let peerServer: HTTPServer
    let suspended: SuspendedMember = SuspendedMember()
    private let state: Mutex<State>
    private let ticket = RepairTicket()
    private let reason: StartingPages.Reason
    private let eventLoop: any EventLoop
    /// By the descriptor of the original socket.
    private let deferred: NIOLoopBoundBox<[CInt: DeferredHandshakes]>

    /// Duplicates the sockets, which stay open when it leaves: who dials in between waits for the next one to accept.
    init(
        _ sockets: MemberSockets, _ tls: MemberTLS, on group: any EventLoopGroup, _ configuration: ServerConfiguration,
        _ pod: PodShell?
    ) throws {
        let reason: StartingPages.Reason = { [suspended, ticket] in
            ticket.reason.withLock { $0 } ?? suspended.reason() ?? pod?.reason
        }
        self.reason = reason
        eventLoop = group.next()
        deferred = NIOLoopBoundBox.makeBoxSendingValue([:], eventLoop: eventLoop)
        server = try HTTPServer.make(group: group, configuration: configuration) { loop in
            StartingPages.application(loop, reason: reason)
        }.wait()
        peerServer = try HTTPServer.make(group: group, configuration: configuration) { [ticket, suspended] loop in
            StartingPages.application(
                loop, { ticket.confirms($0) ?? suspended.respond(to: $0) ?? pod?.respond(to: $0) }, reason: reason)
        }.wait()
        var copies: [Copy] = []
        for socket in sockets.all {
            let copy = fcntl(socket.descriptor, F_DUPFD_CLOEXEC, 0)
            guard copy >= 0 else {
                throw MemberSockets.Failure(description: "\(socket.url): \(String(cString: strerror(errno)))")
            }
            copies.append((copy, socket.options(tls), socket))
        }
        state = Mutex(State(waiting: copies))
        eventLoop.scheduleTask(in: Doorkeeper.patience) { [self] in begin() }
    }

    /// Responds from now on, and confirms the returned ticket of a repair to other members.
    func issueTicket() -> String {
        let value: String = (0..<2).map { _ in String(SystemRandom.number(), radix: 16) }.joined(separator: "-")
        ticket.value.withLock { $0 = value }
        begin()
        return value
    }

    /// Sets the reason that clients get during the repair.
    func explain(_ reason: String) {
        ticket.reason.withLock { $0 = reason }
        begin()
    }

    func withdrawTicket() {
        ticket.value.withLock { $0 = nil }
        ticket.reason.withLock { $0 = nil }
    }

    /// Responds from now on.
    func begin() { eventLoop.execute { [self] in listen { _ in true } } }

    /// Responds on the peer port unless the start ends at once. Members that start together would otherwise wait for each other.
    func beginQueryingPeers() {
        eventLoop.scheduleTask(in: Self.patienceOfPeers) { [self] in listen { $0 == .peer } }
    }

    private func listen(on isDue: (MemberSockets.Role) -> Bool) {
        for handshakes in deferred.value.values { handshakes.review() }
        let copies: [Copy] = state.withLock { state in
            defer { state.waiting.removeAll { isDue($0.original.role) } }
            return state.waiting.filter { isDue($0.original.role) }
        }
        let gate = ConnectionGate(limit: System.connectionLimit)
        for (descriptor, options, original) in copies {
            if original.role == .client, options.transportSecurity != nil, let loop = eventLoop as? PollingEventLoop {
                deferred.value[original.descriptor] = DeferredHandshakes(
                    listeningOn: descriptor, loop, gate, mayDefer: { [reason] in reason() == nil },
                    passOn: { [server] in server.adopt($0, options) })
                continue
            }
            (original.role == .peer ? peerServer : server).listen(on: .descriptor(descriptor), options).whenSuccess {
                [self] endpoint in
                let isLate = state.withLock { state in
                    if !state.isGone { state.endpoints.append(endpoint) }
                    return state.isGone
                }
                if isLate { _ = endpoint.close() }
            }
        }
    }

    /// Accepts nobody any more, and sends away the clients that it has served. Returns the others, by the descriptor of their socket.
    func leave() -> [CInt: [AcceptedConnection]] {
        let last: State = state.withLock { exchange(&$0, with: State(waiting: [], isGone: true)) }
        let waiting: [CInt: [AcceptedConnection]]? = try? eventLoop.submit { [deferred] in
            exchange(&deferred.value, with: [:]).mapValues { $0.end() }
        }.wait()
        for (descriptor, _, _) in last.waiting { close(descriptor) }
        for endpoint in last.endpoints { try? endpoint.close().wait() }
        for each in [server, peerServer] { _ = each.drain(deadline: .milliseconds(100)) }
        return waiting ?? [:]
    }
}

/// The secret of a repair in progress; nil at other times.
private final class RepairTicket: Sendable {
    let value: Mutex<String?> = Mutex(nil)
    let reason: Mutex<String?> = Mutex(nil)

    /// Confirms to another member that a request for its page file came from this process: see ``DigestService``.
    func confirms(_ request: HTTPRequest) -> String? {
        guard request.path == PeerDigest.ticketPath, let value = value.withLock({ $0 }) else { return nil }
        return request.first(PeerDigest.ticketField) == value ? value : nil
    }
}
