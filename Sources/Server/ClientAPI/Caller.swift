import Activity
import Authentication
import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host
import Member
import StateMachine
import Tenants

/// Who makes a call.
struct Caller: Equatable {
    var user: ByteText = ""
    /// Of the users and roles that it was identified by; 0 where nobody said who it is.
    var authRevision: UInt64 = 0

    static let nobody = Caller()
}

/// Finds out who calls. Source: `AuthInfoFromCtx` of etcd 3.7.1.
public struct CallerIdentification: Sendable {
    public let tokens: TokenKeeper
    /// The name in the certificate of a connection's client, which counts where a call has no token; nil without `--client-cert-auth`.
    let certificateName: (@Sendable (ConnectionInfo) -> String?)?
    /// Whether the client of a connection has a proxy's certificate from `quorate join`.
    let isJoinedProxy: @Sendable (ConnectionInfo) -> Bool
    let now: @Sendable () -> Instant

    public init(
        _ tokens: TokenKeeper, now: @escaping @Sendable () -> Instant,
        certificateName: (@Sendable (ConnectionInfo) -> String?)? = nil,
        isJoinedProxy: @escaping @Sendable (ConnectionInfo) -> Bool = { _ in false }
    ) {
        self.isJoinedProxy = isJoinedProxy
        self.tokens = tokens
        self.now = now
        self.certificateName = certificateName
    }

    private static let bearer = Array("Bearer ".utf8)

    /// Lent while the call is open.
    fileprivate func token(of stream: GRPCStream) -> UnsafeRawBufferPointer? {
        guard let token = stream.metadataBytes("token") ?? stream.metadataBytes("authorization") else { return nil }
        return token.starts(with: Self.bearer) ? UnsafeRawBufferPointer(rebasing: token[Self.bearer.count...]) : token
    }
}

extension LoopMember {
    /// Who makes this call; nobody while authentication is off.
    func caller(of stream: GRPCStream) throws(EtcdError) -> Caller {
        let published = published
        guard published.hasUsers, let identification else { return .nobody }
        let caller = try identify(stream, identification, revision: published.status.authentication.revision)
        if stream.summary.user == nil, !caller.user.isEmpty {
            stream.summary.user = caller.user
            stream.connection?.add(user: caller.user)
        }
        return caller
    }

    /// For a call that lasts: also its login, unless it has no token.
    func lastingCaller(of stream: GRPCStream) throws(EtcdError) -> (caller: Caller, login: Login?) {
        let table: AuthenticationTable = published.status.authentication
        let caller: Caller = try caller(of: stream)
        return (caller, caller == .nobody || identification?.token(of: stream) == nil ? nil : Login(caller.user, in: table))
    }

    private func identify(_ stream: GRPCStream, _ identification: CallerIdentification, revision: UInt64) throws(EtcdError)
        -> Caller
    {
        if let token = identification.token(of: stream) {
            guard let holder = identification.tokens.holder(of: token, now: identification.now()) else { throw .invalidAuthToken }
            return Caller(user: holder.user, authRevision: holder.authRevision ?? revision)
        }
        guard !stream.isCarried, let connection = stream.connection, let name = identification.certificateName?(connection) else {
            return .nobody
        }
        // A proxy's certificate may have been replaced by one with a name since the proxy checked it.
        return Caller(user: stream.needsAuthentication ? "" : ByteText(name), authRevision: revision)
    }

    /// nil if authentication is on and the call has no valid user, so that it will be refused.
    func tenant(of stream: GRPCStream) -> Tenant? {
        guard published.hasUsers else {
            return stream.connection.map { Tenant($0.tenant, isAdministrator: ByteText($0.tenant) == AuthenticationTable.root) }
        }
        guard let user = try? caller(of: stream).user, !user.isEmpty else { return nil }
        return Tenant(KeyText.name(user), isAdministrator: published.status.authentication.refusalOfAdministration(user) == nil)
    }

    /// Runs `body` if the caller is a user who exists, or authentication is off. A proxy's certificate names nobody, and another may
    /// name anybody.
    func whenUserExists(
        _ caller: Caller, _ stream: GRPCStream, otherwise refuse: @escaping (EtcdError) -> Void, _ body: @escaping () -> Void
    ) {
        func exists() -> Bool { !published.hasUsers || published.status.authentication.users[caller.user] != nil }
        if exists() { return body() }
        guard !caller.user.isEmpty else { return refuse(.userEmpty) }
        // This member may not have heard of the user yet.
        whenCurrent(serializable: false, stream) { exists() ? body() : refuse(.userNotFound) }
    }

    /// The call's token was made further on in the log than this member has come.
    func mustCatchUp(for stream: GRPCStream) -> Bool {
        let published = published
        guard published.hasUsers, let identification, let token = identification.token(of: stream) else {
            return false
        }
        return identification.tokens.isAhead(token, of: published.status.appliedIndex, now: identification.now())
    }

    /// Why the caller may not read what `refusal` looks at; nil where it may.
    ///
    /// The users and roles are those of the state that the read sees: what was written after a permission was taken away is not
    /// shown.
    func refusalOfReading(_ stream: GRPCStream, _ refusal: (UserAccess) -> EtcdError?) -> EtcdError? {
        guard published.hasUsers else { return nil }
        do {
            let caller = try caller(of: stream)
            return try withReader { _, published in refusal(caller.access(published.status.authentication)) }
        } catch let error as EtcdError {
            return error
        } catch {
            port.fail("\(error)")
            return .stopped
        }
    }

    /// The same, and ends the call where there is a reason.
    func permits(_ stream: GRPCStream, _ refusal: (UserAccess) -> EtcdError?) -> Bool {
        guard let reason = refusalOfReading(stream, refusal) else { return true }
        stream.refuse(reason)
        return false
    }
}

extension Caller {
    func access(_ table: AuthenticationTable) -> UserAccess { UserAccess(table, user: user, revision: authRevision) }
}

extension GRPCStream {
    /// Stands for the call's tenant in queues. It is the user once ``LoopMember/caller(of:)`` has found one.
    var tenantKey: Int { summary.user?.hashValue ?? connection?.tenant.hashValue ?? -1 }
    var connectionKey: Int { connection.map { Int(bitPattern: ObjectIdentifier($0)) } ?? 0 }
}
