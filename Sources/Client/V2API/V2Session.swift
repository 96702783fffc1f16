import Bytes
import DequeModule
import EtcdAPI
import Host

/// Lets requests of one event loop take turns. Each waiting request is charged to its client.
final class V2Turns {
    private var queues: [[UInt8]: Deque<() -> Void>] = [:]
    private let schedule: (@escaping () -> Void) -> Void

    /// - Parameter schedule: runs its argument soon, but not from within the call.
    init(schedule: @escaping (@escaping () -> Void) -> Void) { self.schedule = schedule }

    func isTaken(_ name: [UInt8]) -> Bool { queues[name] != nil }

    /// `body` has the turn until ``leave(_:)``.
    func enter(_ name: [UInt8], _ body: @escaping () -> Void) {
        guard queues[name]?.append(body) == nil else { return }
        queues[name] = []
        body()
    }

    func leave(_ name: [UInt8]) {
        if let next = queues[name]?.popFirst() { schedule(next) } else { queues[name] = nil }
    }
}

/// The name and password of Basic authentication. Both are empty for an anonymous client.
struct V2Credentials: Hashable {
    static let anonymous: V2Credentials = V2Credentials(user: "", password: "")
    static let maximumBytes: Int = 2 << 10

    let user: ByteText
    let password: ByteText
}

extension V2Credentials {
    /// As in etcd, a malformed field counts as none.
    init(authorization: String?) {
        self = .anonymous
        guard let authorization, authorization.utf8.count <= Self.maximumBytes, authorization.prefix(6).lowercased() == "basic ",
            let bytes = Base64.decodePadded(Array(authorization.utf8.dropFirst(6))),
            let colon = bytes.firstIndex(of: UInt8(ascii: ":"))
        else { return }
        self.init(user: ByteText(Array(bytes[..<colon])), password: ByteText(Array(bytes[(colon + 1)...])))
    }
}

/// The tokens of recent clients, so that a password is not hashed for every request. A member ends a token when its password changes.
final class V2Logins {
    final class Login {
        /// nil while authentication is disabled.
        let token: String?
        var restrictions: V2Restrictions = V2Restrictions()

        init(token: String?) { self.token = token }
    }

    private var logins: V2Cache<V2Credentials, Login> = V2Cache()
    let turns: V2Turns
    /// Members would take a request without a token for one of the user in the proxy's certificate.
    let proxyHasIdentity: Bool

    init(turns: V2Turns, proxyHasIdentity: Bool) { (self.turns, self.proxyHasIdentity) = (turns, proxyHasIdentity) }

    subscript(credentials: V2Credentials) -> Login? {
        get { logins[credentials] }
        set { logins[credentials] = newValue }
    }
}

/// The v3 calls of one request, in the name of its client.
final class V2Session {
    typealias Failure = (V3Error) -> Void

    /// A token is replaced if it has ended, or if users or roles have changed since the login.
    private static let mostLogins: Int = 3
    /// etcd's timeout for a request.
    private static let timeout: Instant.Span = .seconds(7)

    let layout: V2Layout
    let transport: any V3Transport
    private let logins: V2Logins
    let credentials: V2Credentials
    private(set) var login: V2Logins.Login?

    init(_ layout: V2Layout, _ transport: any V3Transport, _ logins: V2Logins, _ credentials: V2Credentials) {
        (self.layout, self.transport, self.logins, self.credentials) = (layout, transport, logins, credentials)
        let needsNoLogin: Bool = credentials == .anonymous && !logins.proxyHasIdentity
        login = needsNoLogin ? V2Logins.Login(token: nil) : logins[credentials]
    }

    var hasUser: Bool { credentials != .anonymous }

    /// For work that may be queued or repeated: returns whether it is still wanted.
    func startTimeout(from start: Instant? = nil) -> () -> Bool {
        let deadline: Instant = (start ?? transport.now) + Self.timeout
        return { [transport] in transport.isClientWaiting && transport.now < deadline }
    }

    func transaction(_ request: TxnRequest, else failure: @escaping Failure, _ body: @escaping (TxnResponse) -> Void) {
        call(.kvTxn, request, else: failure, body)
    }

    func call<Response: Message>(
        _ procedure: Procedure, _ request: some Message, loginsLeft: Int = mostLogins, else failure: @escaping Failure,
        _ body: @escaping (Response) -> Void
    ) {
        guard let login else {
            return logIn(else: failure) { [self] in call(procedure, request, loginsLeft: loginsLeft - 1, else: failure, body) }
        }
        send(procedure, request, token: login.token, body) { [self] error in
            guard error.wantsLogin, loginsLeft > 0, hasUser else { return failure(error) }
            forgetLogin()
            call(procedure, request, loginsLeft: loginsLeft, else: failure, body)
        }
    }

    func forgetLogin() {
        if logins[credentials] === login { logins[credentials] = nil }
        login = nil
    }

    private func send<Response: Message>(
        _ procedure: Procedure, _ request: some Message, token: String?, _ body: @escaping (Response) -> Void,
        else failure: @escaping Failure
    ) {
        transport.call(procedure, request.encoded(), token: token) { result in
            switch result.map({ try? Response(decoding: $0) }) {
            case .success(let response?): body(response)
            case .success(nil): failure(.malformed)
            case .failure(let error): failure(error)
            }
        }
    }

    /// Requests with the same credentials share one login.
    private func logIn(else failure: @escaping Failure, _ body: @escaping () -> Void) {
        let (name, isWanted): ([UInt8], () -> Bool) = (credentials.user.bytes + [0] + credentials.password.bytes, startTimeout())
        func finish(_ result: Result<V2Logins.Login, V3Error>) {
            login = try? result.get()
            // With an identity of the proxy's, every request has to confirm that authentication is still disabled.
            if let login, login.token != nil || !logins.proxyHasIdentity { logins[credentials] = login }
            logins.turns.leave(name)
            if case .failure(let error) = result { failure(error) } else { body() }
        }
        logins.turns.enter(name) { [self] in
            if let known = logins[credentials] { return finish(.success(known)) }
            guard isWanted() else { return finish(.failure(V3Error(.timeout))) }
            let request: AuthenticateRequest = AuthenticateRequest(name: credentials.user, password: credentials.password)
            send(.authenticate, request, token: nil) { (response: AuthenticateResponse) in
                finish(.success(V2Logins.Login(token: response.token.description)))
            } else: { error in
                finish(error.is(.authNotEnabled) ? .success(V2Logins.Login(token: nil)) : .failure(error))
            }
        }
    }
}
