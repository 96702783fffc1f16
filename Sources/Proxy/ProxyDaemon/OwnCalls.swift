import Balancing
import Bytes
import EtcdAPI
import GRPC
import HTTP
import LinuxHost
import NIOCore
import Telemetry

/// Calls that the proxy makes for itself: what endpoints know of themselves and of their cluster. Where the cluster asks who calls, they are made by the
/// proxy's own user (`--user`). Its token goes with nobody else's request. Confined to one event loop.
final class OwnCalls {
    struct Credentials {
        let user: String
        /// Read at each login, so that a new password takes no restart.
        let passwordFile: String

        func password() throws -> ByteText { ByteText(try PasswordFile(passwordFile).read(waits: false)) }
    }

    enum LoginFailure: Equatable {
        case noUser
        case refused(String)
    }

    let eventLoop: any EventLoop
    let client: GRPCUnaryClient
    private let credentials: Credentials?
    private let log: Log
    /// Members know each other's tokens.
    private var token: String?
    private var pendingLogIn: EventLoopFuture<Bool>?
    /// The connections on which a heartbeat has been refused.
    private var withoutHeartbeats: [GRPCTarget: HTTP2ClientConnection] = [:]
    /// From ``askForIdentity(_:_:)``. A connection never changes its member.
    private var identities: [GRPCTarget: (connection: HTTP2ClientConnection, header: ResponseHeader)] = [:]
    /// nil once a login has succeeded.
    private(set) var loginFailure: LoginFailure?
    private var schedule: LoginSchedule<GRPCTarget>

    /// A password is hashed for as long as the cluster's `--bcrypt-cost` makes it, which may be longer than a check of health may take.
    private static let logInTimeout = Duration.seconds(10)

    init(
        _ eventLoop: any EventLoop, _ client: GRPCUnaryClient, _ credentials: Credentials?, _ schedule: LoginSchedule<GRPCTarget>,
        _ log: Log
    ) {
        self.schedule = schedule
        self.eventLoop = eventLoop
        self.client = client
        self.credentials = credentials
        self.log = log
    }

    /// The member has refused the token, and the next login is not due yet.
    func awaitsLogin(at target: GRPCTarget) -> Bool { schedule.isWaiting(for: target, now: SystemClock.now()) }

    /// The member's last refusal does not call for a login yet.
    func postponesLogin(at target: GRPCTarget) -> Bool { schedule.postponesLogin(at: target, now: SystemClock.now()) }

    /// Where the log-in outlasts `timeout`, the answer is that of a nameless caller, and the next call has the token.
    /// - Parameter probe: times the requests, which then outlast `timeout`.
    /// - Parameter isUrgent: Log in at once if the token is refused, not at the scheduled time.
    func call(
        _ target: GRPCTarget, _ procedure: Procedure, _ message: [UInt8], timeout: Duration, isUrgent: Bool = false,
        probe: ProbeTimer? = nil, onTrailers: ((HeaderBlock) -> Void)? = nil
    ) -> EventLoopFuture<GRPCUnaryReply> {
        eventLoop.assertInEventLoop()
        let used = token
        return send(target, procedure, message, timeout, probe, onTrailers).assumeIsolated().flatMap { [self] reply in
            guard reply.asksForUser else { return eventLoop.makeSucceededFuture(reply) }
            // Another call has logged in meanwhile.
            if token != nil, token != used { return send(target, procedure, message, timeout, probe, onTrailers) }
            guard isUrgent || !postponesLogin(at: target) else { return eventLoop.makeSucceededFuture(reply) }
            return logIn(target, within: timeout).assumeIsolated().flatMap { [self] isIn in
                isIn ? send(target, procedure, message, timeout, probe, onTrailers) : eventLoop.makeSucceededFuture(reply)
            }.nonisolated()
        }.nonisolated()
    }

    private func send(
        _ target: GRPCTarget, _ procedure: Procedure, _ message: [UInt8], _ timeout: Duration, _ probe: ProbeTimer?,
        _ onTrailers: ((HeaderBlock) -> Void)?
    ) -> EventLoopFuture<GRPCUnaryReply> {
        let used = token
        let metadata = used.map { [HTTPField("token", $0)] } ?? []
        let reply: EventLoopFuture<GRPCUnaryReply> = timed(by: probe, at: target) { [client] in
            client.call(
                target, procedure.path, message, metadata: metadata, timeout: probe?.limit ?? timeout,
                isStream: procedure.kind != .unary, onTrailers: onTrailers)
        }
        return reply.assumeIsolated().map { [self] reply in
            guard used == token else { return reply }
            if reply.asksForUser {
                schedule.refused(by: target, now: SystemClock.now())
            } else if case .failed = reply {
                schedule.lost(target, now: SystemClock.now())
            } else {
                schedule.accepted(by: target)
            }
            return reply
        }.nonisolated()
    }

    /// Requests a watch without a token. The member refuses it, but with its identity, and only if it has a leader.
    func askAnonymously(_ target: GRPCTarget, _ probe: ProbeTimer) -> EventLoopFuture<GRPCUnaryReply> {
        let request = WatchRequest(requestUnion: .createRequest(WatchCreateRequest(key: [0]))).encoded()
        return timed(by: probe, at: target) { [client] in
            client.call(
                target, Procedure.watch.path, request, metadata: [HTTPField("hasleader", "true")], timeout: probe.limit,
                isStream: true)
        }
    }

    /// Requests one heartbeat, which needs no user. nil if the member does not know the call.
    func askForHeartbeat(_ target: GRPCTarget, _ probe: ProbeTimer) -> EventLoopFuture<ProbeResult?> {
        guard withoutHeartbeats[target]?.canOpen != true else { return eventLoop.makeSucceededFuture(nil) }
        return timed(by: probe, at: target) { [client] in
            client.call(target, Procedure.heartbeats.path, ProxyReport().encoded(), timeout: probe.limit)
        }.assumeIsolated().map { [self] reply in
            if case .message(let bytes) = reply, let heartbeat = try? MemberHeartbeat(decoding: bytes), heartbeat.isValid {
                return .answered(ProbeReport(heartbeat, isLoggedIn: false))
            }
            if case .failed(let failure, let detail) = reply, failure != .malformed {
                return .failed(ProbeFailure(failure, detail), detail: detail)
            }
            withoutHeartbeats[target] = connection(to: target)
            return nil
        }.nonisolated()
    }

    /// The header of an empty transaction, which needs no user. nil if that fails, or the target has no open connection.
    func askForIdentity(_ target: GRPCTarget, _ probe: ProbeTimer) -> EventLoopFuture<ResponseHeader?> {
        guard let used = connection(to: target), used.isReady, used.canOpen else { return eventLoop.makeSucceededFuture(nil) }
        if let known = identities[target], known.connection === used { return eventLoop.makeSucceededFuture(known.header) }
        return timed(by: probe, at: target, mayRepeat: false) { [client] in
            client.call(target, Procedure.kvTxn.path, [], timeout: probe.limit)
        }.assumeIsolated().map { [self] reply in
            guard case .message(let bytes) = reply, let header = (try? TxnResponse(decoding: bytes))?.header else { return nil }
            identities[target] = (used, header)
            return header
        }.nonisolated()
    }

    /// A probe's request is sent once more if it loses its connection while it is late. A spare may have replaced that, or another
    /// cluster may have taken the address, which the health endpoint would not show.
    private func timed(
        by probe: ProbeTimer?, at target: GRPCTarget, mayRepeat: Bool = true,
        _ request: @escaping () -> EventLoopFuture<GRPCUnaryReply>
    ) -> EventLoopFuture<GRPCUnaryReply> {
        let reply: EventLoopFuture<GRPCUnaryReply> = request()
        guard let probe, let used = connection(to: target) else { return reply }
        return probe.time(reply, on: used).assumeIsolated().flatMap { [self] outcome in
            client.connections.dropSpare(to: target)
            guard mayRepeat, probe.wasLate, case .failed(.connectionLost, _) = outcome else { return reply }
            return timed(by: probe, at: target, mayRepeat: false, request)
        }.nonisolated()
    }

    var connections: GRPCConnections { client.connections }

    func isAccepted(by target: GRPCTarget) -> Bool { schedule.isAccepted(by: target) }

    func connection(to target: GRPCTarget) -> HTTP2ClientConnection? { client.connections.lastConnection(to: target) }

    func dialSpare(to target: GRPCTarget) { client.connections.dialSpare(to: target) }

    /// One log-in serves every endpoint, as each costs a member the time of a hash.
    private func logIn(_ target: GRPCTarget, within timeout: Duration) -> EventLoopFuture<Bool> {
        let logIn = pendingLogIn ?? startLogIn(target)
        let answer = eventLoop.makePromise(of: Bool.self)
        let patience = eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(timeout)) { answer.succeed(false) }
        logIn.assumeIsolated().whenComplete { result in
            patience.cancel()
            answer.succeed((try? result.get()) ?? false)
        }
        return answer.futureResult
    }

    private func startLogIn(_ target: GRPCTarget) -> EventLoopFuture<Bool> {
        let logIn = authenticate(target)
        pendingLogIn = logIn
        logIn.assumeIsolated().whenComplete { [self] _ in pendingLogIn = nil }
        return logIn
    }

    private func authenticate(_ target: GRPCTarget) -> EventLoopFuture<Bool> {
        token = nil
        schedule.tokenChanged(hasToken: false, now: SystemClock.now())
        guard let credentials else {
            loginFailed(.noUser)
            return eventLoop.makeSucceededFuture(false)
        }
        let password: ByteText
        do { password = try credentials.password() } catch {
            loginFailed(.refused("\(error)"))
            return eventLoop.makeSucceededFuture(false)
        }
        let request = AuthenticateRequest(name: ByteText(credentials.user), password: password)
        let call = client.call(target, "/etcdserverpb.Auth/Authenticate", request.encoded(), timeout: OwnCalls.logInTimeout)
        return call.assumeIsolated().map { [self] reply in
            guard case .message(let bytes) = reply, let answer = try? AuthenticateResponse(decoding: bytes) else {
                if case .status(let status) = reply { loginFailed(.refused(status.message)) }
                return false
            }
            loginFailure = nil
            token = answer.token.description
            schedule.tokenChanged(hasToken: true, now: SystemClock.now())
            return true
        }.nonisolated()
    }

    /// Logs only the first failure.
    private func loginFailed(_ failure: LoginFailure) {
        guard exchange(&loginFailure, with: failure) == nil else { return }
        switch failure {
        case .refused(let reason): log.warn("failed to authenticate the proxy's user", ["error": .string(reason)])
        case .noUser:
            log.warn(
                "the cluster requires authentication: the member list is not refreshed",
                ["hint": "--user and --password-file set the proxy's credentials"])
        }
    }

    func close(_ target: GRPCTarget) {
        withoutHeartbeats[target] = nil
        identities[target] = nil
        schedule.lost(target, now: SystemClock.now())
        client.close(target)
    }

    /// Keeps the token, unlike ``close(_:)``.
    func disconnect(_ target: GRPCTarget) { client.close(target) }

    func whenConnectionIsLost(_ body: @escaping (GRPCTarget) -> Void) { client.whenConnectionIsLost(body) }
}

extension GRPCUnaryReply {
    /// The member wants to know who calls, or does not know the token (any more).
    var asksForUser: Bool {
        guard case .status(let status) = self else { return false }
        return EtcdError.asksForNewToken(status.message)
    }
}
