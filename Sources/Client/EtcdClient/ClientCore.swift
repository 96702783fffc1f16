import Addresses
import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host
import NIOCore

/// What all calls of one client share: connections, the token, and the endpoint that answered last. Confined to its event loop.
final class ClientCore {
    let eventLoop: any EventLoop
    let settings: ClientSettings
    private let connections: GRPCConnections
    /// Good at every member.
    private(set) var token: String?
    /// Calls that wait for a token.
    private var waitingForToken: [(ClientFailure?) -> Void] = []
    /// How often the waiting calls have been released.
    private var loginRound: Int = 0
    /// Whether any login has succeeded; nil before the first has finished.
    private(set) var hasLoggedIn: Bool?
    /// Where the next call begins.
    var preferred: EndpointAddress?

    init(_ settings: ClientSettings, _ eventLoop: any EventLoop) {
        self.settings = settings
        self.eventLoop = eventLoop
        token = settings.token.isEmpty ? nil : settings.token
        var configuration = HTTP2ClientConfiguration()
        configuration.connectTimeout = settings.dialTimeout
        configuration.allowsForDistance = true
        // Members take more frequent pings for abuse.
        configuration.pingAfterIdle = max(settings.pingAfterIdle, .seconds(10))
        configuration.pingTimeout = settings.pingTimeout
        configuration.streamWindow = settings.streamWindow
        // One stream that is not read must not use it up.
        configuration.connectionWindow = 64 << 20
        let transport = MemberTransport(settings.security, waitsForStart: false)
        connections = GRPCConnections(output: LoopOutput(eventLoop: eventLoop), configuration: configuration) {
            transport.http2($0.host)
        }
    }

    var now: Instant { Instant(nanoseconds: eventLoop.now.uptimeNanoseconds) }

    func call(
        _ procedure: Procedure, at endpoint: EndpointAddress, timeout: Duration?, longestMessage: Int = .max,
        _ receiver: any GRPCClientCallReceiver
    ) -> GRPCClientCall? {
        eventLoop.assertInEventLoop()
        var metadata = procedure == .authenticate ? [] : token.map { [HTTPField("token", $0)] } ?? []
        // A member that is cut off from the others ends the watch, instead of telling nothing for ever.
        if procedure == .watch { metadata.append(HTTPField("hasleader", "true")) }
        // Members of Quorate then refuse the change for a user without a password, which etcd silently skips.
        if procedure == .authUserChangePassword { metadata.append(HTTPField("quorate-require-password", "true")) }
        if procedure == .authenticate, settings.onlyChecksPasswords {
            metadata.append(HTTPField("quorate-check-password", "true"))
        }
        if procedure == .clusterMemberList, settings.listsRealMembers {
            metadata.append(HTTPField("quorate-real-members", "true"))
        }
        return connections.call(
            GRPCTarget(endpoint), procedure.path, metadata: metadata, timeout: timeout,
            longestMessage: min(longestMessage, settings.longestAnswer), receiver)
    }

    /// Ends the connections, once their calls are done.
    func close() { for endpoint in settings.endpoints { connections.close(GRPCTarget(endpoint)) } }

    // MARK: Users

    /// For one request. Roles may change again between a login and the request.
    static let mostLogins = 10

    /// Calls `then` as soon as calls can be made: at once, or with a token.
    ///
    /// - Parameter patience: After this time a second login begins, at the next endpoint. Whichever ends first counts.
    func whenLoggedIn(
        at endpoints: [EndpointAddress], timeout: Duration, patience: Duration? = nil, _ then: @escaping (ClientFailure?) -> Void
    ) {
        guard token == nil, !settings.user.isEmpty else { return then(nil) }
        waitingForToken.append(then)
        guard waitingForToken.count == 1 else { return }
        let round: Int = loginRound
        logIn(at: endpoints, timeout: timeout)
        guard let patience else { return }
        eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(patience)) { [self] in
            guard round == loginRound else { return }
            let slow: Int = preferred.flatMap { endpoints.firstIndex(of: $0) } ?? 0
            preferred = endpoints[(slow + 1) % endpoints.count]
            logIn(at: endpoints, timeout: timeout)
        }
    }

    private func logIn(at endpoints: [EndpointAddress], timeout: Duration) {
        let round: Int = loginRound
        let request = AuthenticateRequest(name: settings.user, password: settings.password)
        UnaryExchange(self, .authenticate, request.encoded(), at: endpoints, timeout: timeout) { [self] result in
            let failure: ClientFailure?
            switch result {
            case .success(let bytes):
                token = (try? AuthenticateResponse(decoding: bytes))?.token.description
                failure = nil
            // A cluster without users lets everybody in, whoever they say they are.
            case .failure(let refusal) where refusal.isRefusal(.authNotEnabled): failure = nil
            case .failure(.refused(let status)): failure = .loginRefused(status)
            case .failure(let other): failure = other
            }
            hasLoggedIn = hasLoggedIn == true || failure == nil
            guard round == loginRound else { return }
            loginRound += 1
            let waiting = waitingForToken
            waitingForToken = []
            for each in waiting { each(failure) }
        }.begin()
    }

    /// A user known by certificate has no token to renew. The member refuses a request that raced with a change of users or roles, and
    /// accepts the same one again.
    func canRepeatAsItIs(after failure: ClientFailure) -> Bool {
        failure.isStaleAuthRevision && settings.user.isEmpty && settings.token.isEmpty
    }

    /// A member did not accept the token: it has expired, or the member has started anew. False if there is no other to be had.
    func forgetToken() -> Bool {
        // It may be gone already: several calls are refused for one token.
        guard !settings.user.isEmpty else { return false }
        token = nil
        return true
    }
}
