import Bytes
import EtcdAPI
import EtcdClient

/// Identifies a cluster's users, roles and whether authentication is enabled. No watch reports changes to these.
struct AuthState {
    /// 0 for etcd 3.4, which does not report it.
    let revision: UInt64
    /// Differs after any change that clients can observe. The revision is not enough: `auth enable` leaves it as it is.
    let fingerprint: String

    init(of client: ClusterClient) throws(ClientFailure) {
        let status: AuthStatusResponse?
        do throws(ClientFailure) { status = try client.ask(AuthStatusRequest()) } catch {
            guard error.refusal?.code == .unimplemented else { throw error }
            status = nil
        }
        revision = status?.authRevision ?? 0
        let isEnabled = if let status { status.enabled } else { try Self.acceptsLogins(client) }
        let version = if let status { "\(status.authRevision)" } else { try Self.digestOfUsersAndRoles(client) }
        fingerprint = (isEnabled ? "enabled " : "disabled ") + version
    }

    /// nil for the empty fingerprint of a state that is not known.
    static func isEnabled(_ fingerprint: String) -> Bool? { fingerprint.isEmpty ? nil : fingerprint.hasPrefix("enabled") }

    // MARK: etcd 3.4

    private static func acceptsLogins(_ client: ClusterClient) throws(ClientFailure) -> Bool {
        let (user, password) = (client.settings.user.description, client.settings.password.description)
        let login = AuthenticateRequest(name: ByteText(user), password: ByteText(password))
        do throws(ClientFailure) { _ = try client.ask(login) } catch {
            if error.isRefusal(.authNotEnabled) { return false }
            guard error.isRefusal(.authFailed) else { throw error }
        }
        return true
    }

    /// Passwords are not covered: no call returns them.
    private static func digestOfUsersAndRoles(_ client: ClusterClient) throws(ClientFailure) -> String {
        var users = try client.ask(AuthUserListRequest())
        var roles = try client.ask(AuthRoleListRequest())
        (users.header, roles.header) = (nil, nil)
        var parts = [users.encoded(), roles.encoded()]
        for name in users.users {
            var user = try client.ask(AuthUserGetRequest(name: name))
            user.header = nil
            parts.append(user.encoded())
        }
        for name in roles.roles {
            var role = try client.ask(AuthRoleGetRequest(role: name))
            role.header = nil
            parts.append(role.encoded())
        }
        return FileDigest.text(parts.flatMap { Array("\($0.count):".utf8) + $0 })
    }
}
