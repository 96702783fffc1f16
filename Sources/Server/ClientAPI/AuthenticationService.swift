import Activity
import Authentication
import Bytes
import EtcdAPI
import GRPC
import Host
import Member
import StateMachine
import Tenants

/// `etcdserverpb.Auth`. Changes go through the log; questions are answered from the published state, once that is as new as the question.
final class AuthenticationService {
    private let member: LoopMember
    private let passwords: Passwords
    private let behavesAsMinor: Int
    /// Numbers for the letters of tokens; nobody may guess them.
    private let random: () -> UInt64
    private let wallSeconds: () -> Int64
    private let hashing: FairLimiter

    init(
        _ member: LoopMember, _ passwords: Passwords, behavesAsMinor: Int, random: @escaping () -> UInt64,
        wallSeconds: @escaping () -> Int64
    ) {
        self.wallSeconds = wallSeconds
        self.member = member
        self.passwords = passwords
        hashing = FairLimiter(passwords.queue, on: member.eventLoop)
        self.behavesAsMinor = behavesAsMinor
        self.random = random
    }

    private lazy var enabling = change(AuthEnableRequest.self) { .authEnable($0) }
    private lazy var disabling = change(AuthDisableRequest.self) { .authDisable($0) }
    private lazy var userDeletions = change(AuthUserDeleteRequest.self) { .authUserDelete($0) }
    private lazy var roleGrants = change(AuthUserGrantRoleRequest.self) { .authUserGrantRole($0) }
    private lazy var roleRevocations = change(AuthUserRevokeRoleRequest.self) { .authUserRevokeRole($0) }
    private lazy var roleAdditions = change(AuthRoleAddRequest.self) { .authRoleAdd($0) }
    private lazy var roleDeletions = change(AuthRoleDeleteRequest.self) { .authRoleDelete($0) }
    private lazy var permissionGrants = UnaryHandler(AuthRoleGrantPermissionRequest.self) { [unowned self] in grant($0, $1) }
    private lazy var permissionRevocations = change(AuthRoleRevokePermissionRequest.self) { .authRoleRevokePermission($0) }
    private lazy var userAdditions = UnaryHandler(AuthUserAddRequest.self) { [unowned self] in add($0, $1) }
    private lazy var passwordChanges = UnaryHandler(AuthUserChangePasswordRequest.self) { [unowned self] in change($0, $1) }
    private lazy var logins = UnaryHandler(AuthenticateRequest.self) { [unowned self] in login($0, $1) }
    private lazy var statuses = question(AuthStatusRequest.self) { header, table, _, _ in
        AuthStatusResponse(header: header, enabled: table.isEnabled, authRevision: table.revision)
    }
    private lazy var userLists = question(AuthUserListRequest.self) { header, table, _, caller throws(EtcdError) in
        if let refusal = table.refusalOfAdministration(caller.user) { throw refusal }
        return AuthUserListResponse(header: header, users: table.users.keys.sorted())
    }
    private lazy var roleLists = question(AuthRoleListRequest.self) { header, table, _, caller throws(EtcdError) in
        if let refusal = table.refusalOfAdministration(caller.user) { throw refusal }
        return AuthRoleListResponse(header: header, roles: table.roles.keys.sorted())
    }
    private lazy var users = question(AuthUserGetRequest.self) { header, table, request, caller throws(EtcdError) in
        if request.name != caller.user, let refusal = table.refusalOfAdministration(caller.user) { throw refusal }
        guard let user = table.users[request.name] else { throw .userNotFound }
        return AuthUserGetResponse(header: header, roles: user.roles)
    }
    private lazy var roles = question(AuthRoleGetRequest.self) {
        [behavesAsMinor] header, table, request, caller throws(EtcdError) in
        let isOwn = table.users[caller.user]?.roles.contains(request.role) ?? false
        if !isOwn, let refusal = table.refusalOfAdministration(caller.user) { throw refusal }
        guard let role = table.roles[request.role] else { throw .roleNotFound }
        // Root may do everything, whatever was granted to the role of that name; members say so from 3.6 on.
        let isRoot = behavesAsMinor >= 6 && request.role == AuthenticationTable.root
        let everything = Permission(permType: .readwrite, key: [], rangeEnd: [0])
        return AuthRoleGetResponse(header: header, perm: isRoot ? [everything] : role.keyPermission)
    }

    /// nil for procedures of other services.
    func handler(_ procedure: Procedure) -> (any GRPCStreamHandler)? {
        switch procedure {
        case .authEnable: enabling
        case .authDisable: disabling
        case .authStatus: statuses
        case .authenticate: logins
        case .authUserAdd: userAdditions
        case .authUserGet: users
        case .authUserList: userLists
        case .authUserDelete: userDeletions
        case .authUserChangePassword: passwordChanges
        case .authUserGrantRole: roleGrants
        case .authUserRevokeRole: roleRevocations
        case .authRoleAdd: roleAdditions
        case .authRoleGet: roles
        case .authRoleList: roleLists
        case .authRoleDelete: roleDeletions
        case .authRoleGrantPermission: permissionGrants
        case .authRoleRevokePermission: permissionRevocations
        default: nil
        }
    }

    // MARK: Changes

    private func change<Request: EtcdAPI.Message>(
        _: Request.Type, _ entry: @escaping (Request) -> InternalRaftRequest.Request
    ) -> UnaryHandler {
        UnaryHandler(Request.self) { [unowned self] request, stream in propose(entry(request), stream) }
    }

    private func propose(_ request: InternalRaftRequest.Request, _ stream: GRPCStream) {
        let names = NameCheck(request)
        if names.isTooLong { return stream.refuse(.requestTooLarge) }
        guard names.isReadable(behavesAsMinor: behavesAsMinor) else {
            return stream.refuseMalformed(DecodeError.invalid("string field contains invalid UTF-8"))
        }
        guard case .authUserChangePassword(let change) = request, stream.metadata("quorate-require-password") == "true" else {
            return member.propose(request, for: stream) { stream.answer($0) }
        }
        // etcd reports success for a user without a password and stores nothing. Only a client that sends the header gets an error.
        member.propose(request, for: stream) { [member] answer in
            guard case .applied(.response) = answer,
                member.published.status.authentication.users[change.name]?.hasNoPassword == true
            else { return stream.answer(answer) }
            stream.finish(GRPCStatus(.failedPrecondition, "auth: password was given for no password user"))
        }
    }

    /// Older members of etcd would take a permission that spans nothing, and part from the others.
    private func grant(_ request: AuthRoleGrantPermissionRequest, _ stream: GRPCStream) {
        guard let permission = request.perm else { return stream.refuse(.permissionNotGiven) }
        guard permission.isValid else { return stream.refuse(.invalidAuthMgmt) }
        propose(.authRoleGrantPermission(request), stream)
    }

    /// A password enters the log as its hash. Members of etcd 3.4 look at the password alone, so it stands beside the hash as long as there may
    /// be any.
    private func enteringLog(_ password: ByteText) -> ByteText {
        member.published.status.membership.worksAs34 ? password : ""
    }

    private func add(_ request: AuthUserAddRequest, _ stream: GRPCStream) {
        var request = request
        if request.options?.noPassword ?? false {
            request.password = ""
            return propose(.authUserAdd(request), stream)
        }
        hash(request.password, stream) { [unowned self] hash in
            request.password = enteringLog(request.password)
            request.hashedPassword = hash
            propose(.authUserAdd(request), stream)
        }
    }

    private func change(_ request: AuthUserChangePasswordRequest, _ stream: GRPCStream) {
        if request.password.isEmpty {
            // A hash that the client has made.
            guard Base64.decodePadded(request.hashedPassword.bytes) != nil else { return stream.refuse(.authFailed) }
            return propose(.authUserChangePassword(request), stream)
        }
        var request = request
        hash(request.password, stream) { [unowned self] hash in
            request.password = enteringLog(request.password)
            request.hashedPassword = hash
            propose(.authUserChangePassword(request), stream)
        }
    }

    private func hash(_ password: ByteText, _ stream: GRPCStream, _ done: @escaping (ByteText) -> Void) {
        if let refusal = PasswordHash.refusal(of: password.bytes) { return stream.finish(GRPCStatus(.unknown, refusal)) }
        let cost = passwords.cost
        let salt = (0..<2).flatMap { _ in withUnsafeBytes(of: random()) { Array($0) } }
        work(stream, { PasswordHash.make(password.bytes, cost: cost, salt: salt) }) { hash in
            guard let hash else { return stream.refuse(.tooManyRequests) }
            // Go's decoder asks for padding.
            var text = ByteWriter(capacity: 80)
            hash.withUnsafeBytes { Base64.encode($0, into: &text) }
            done(ByteText(text.array()))
        }
    }

    /// Runs `body` where it delays nobody, and `done` on this loop if the call is still there.
    private func work<Value: Sendable>(
        _ stream: GRPCStream, on paths: [[Int]]? = nil, _ body: @escaping @Sendable () -> Value, _ done: @escaping (Value) -> Void
    ) {
        let notes: CallNotes = stream.madeNotes
        notes.beganHashing(at: member.eventLoop.now.uptimeNanoseconds)
        hashing.run(for: stream, on: paths, holding: stream.summary.receivedBytes) { [member, passwords] finished in
            passwords.workers.run(on: member.eventLoop) { FairLimiter.timed(body) }.assumeIsolated().whenComplete { result in
                notes.endedHashing(at: member.eventLoop.now.uptimeNanoseconds)
                if stream.isOpen, case .success((let value, _)) = result { done(value) }
                finished((try? result.get().duration) ?? .seconds(0))
                member.endBurst()
            }
        }
    }

    // MARK: Logins

    /// What was checked has to hold when the entry is applied, which also has every member know the token: otherwise it is checked again.
    private func login(_ request: AuthenticateRequest, _ stream: GRPCStream) {
        member.whenCurrent(serializable: false, stream) { [unowned self] in
            let table = member.published.status.authentication
            // `ctl user ensure` compares a password, and needs neither a token nor a log entry.
            let isCheck: Bool = stream.metadata("quorate-check-password") == "true"
            guard table.isEnabled || isCheck else { return stream.refuse(.authNotEnabled) }
            guard let user = table.users[request.name] else { return refuseLogin(request.name, stream) }
            if user.hasNoPassword {
                // etcd has no status for this one.
                let text = "auth: authentication failed, password was given for no password user"
                return stream.finish(GRPCStatus(.unknown, text))
            }
            let revision = table.revision
            let paths: [[Int]] = LoginPaths.of(
                name: request.name, password: request.password, host: stream.connection?.tenant ?? "",
                connection: stream.connectionKey, forwardedFor: stream.metadata("x-forwarded-for"))
            work(stream, on: paths, { PasswordHash.matches(request.password.bytes, user.password) }) { [unowned self] matches in
                guard matches else { return refuseLogin(request.name, stream) }
                if isCheck { return stream.answer(AuthenticateResponse(header: member.headerWithRevision)) }
                issue(request, checkedAt: revision, stream)
            }
        }
    }

    private func refuseLogin(_ user: ByteText, _ stream: GRPCStream) {
        passwords.onRefusal(user, stream.peerDescription)
        stream.refuse(.authFailed)
    }

    private func issue(_ request: AuthenticateRequest, checkedAt revision: UInt64, _ stream: GRPCStream) {
        switch member.identification?.tokens.kind {
        case .web(let tokens): return sign(request, tokens, checkedAt: revision, stream)
        case .simple: break
        case nil, .some(.none): return stream.refuse(.authFailed)
        }
        let letters = SimpleToken.letters((0..<SimpleToken.letterCount).map { _ in random() })
        let entry = InternalAuthenticateRequest(name: request.name, simpleToken: letters)
        member.propose(.authenticate(entry), by: .nobody, for: stream) { [unowned self] answer in
            if case .applied(.response) = answer, member.published.status.authentication.revision != revision {
                return login(request, stream)
            }
            stream.answer(answer)
        }
    }

    /// A signed token is known to nobody until somebody shows it, so nothing enters the log.
    private func sign(
        _ request: AuthenticateRequest, _ tokens: WebTokens, checkedAt revision: UInt64, _ stream: GRPCStream
    ) {
        member.whenCurrent(serializable: false, stream) { [unowned self] in
            guard member.published.status.authentication.revision == revision else { return login(request, stream) }
            let wall = wallSeconds()
            guard let now = member.identification?.now() else { return stream.refuse(.authFailed) }
            work(
                stream, on: [[request.name.hashValue, stream.connectionKey]],
                { () -> Result<ByteText, WebTokens.Failure> in
                    do throws(WebTokens.Failure) {
                        return .success(try tokens.sign(request.name, authRevision: revision, wallSeconds: wall, now: now))
                    } catch {
                        return .failure(error)
                    }
                }
            ) { [unowned self] result in
                switch result {
                case .success(let token): stream.answer(AuthenticateResponse(header: member.headerWithRevision, token: token))
                case .failure(.onlyVerifies):
                    stream.finish(GRPCStatus(.unknown, "auth: token signing attempted with verify-only key"))
                case .failure(.cannotSign): stream.finish(GRPCStatus(.internal, "the token could not be signed"))
                }
            }
        }
    }

    // MARK: Questions

    private func question<Request: EtcdAPI.Message, Response: EtcdAPI.Message>(
        _: Request.Type,
        _ answer: @escaping (ResponseHeader, AuthenticationTable, Request, Caller) throws(EtcdError) -> Response
    ) -> UnaryHandler {
        UnaryHandler(Request.self) { [unowned self] request, stream in
            member.whenCurrent(serializable: false, stream) { [unowned self] in
                do throws(EtcdError) {
                    let caller = try member.caller(of: stream)
                    stream.answer(
                        try answer(member.headerWithRevision, member.published.status.authentication, request, caller))
                } catch {
                    stream.refuse(error)
                }
            }
        }
    }
}

/// How passwords are hashed and who hears of wrong ones.
public struct Passwords: Sendable {
    let workers: PasswordWorkers
    let queue: SharedThreads
    /// `--bcrypt-cost`
    let cost: Int
    /// Told the user and the client's address.
    let onRefusal: @Sendable (ByteText, String) -> Void

    public init(_ workers: PasswordWorkers, cost: Int, onRefusal: @escaping @Sendable (ByteText, String) -> Void) {
        self.workers = workers
        queue = SharedThreads(count: workers.threadCount, capacity: 1000 * min(workers.threadCount, 16))
        self.cost = cost
        self.onRefusal = onRefusal
    }
}
