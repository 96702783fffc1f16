import Bytes
import EtcdAPI

/// Users, roles and whether authentication is on, as replicated; and what a user may do to keys. Sources: `server/auth` of etcd 3.5.30.
public struct AuthenticationTable: Sendable {
    public static let root: ByteText = "root"

    public internal(set) var isEnabled = false
    /// Grows with every change; who was checked against an older one is refused.
    public internal(set) var revision: UInt64 = 1
    public private(set) var users: [ByteText: UserRecord] = [:]
    public private(set) var roles: [ByteText: RoleRecord] = [:]
    /// Of every user.
    private var permissions: [ByteText: KeyPermissions] = [:]

    public init(isEnabled: Bool = false, revision: UInt64 = 1, users: [UserRecord] = [], roles: [RoleRecord] = []) {
        self.isEnabled = isEnabled
        self.revision = revision
        for role in roles { self.roles[role.key] = role }
        for user in users { keep(user) }
    }

    mutating func keep(_ user: UserRecord) {
        users[user.key] = user
        permissions[user.key] = KeyPermissions(user, roles)
    }

    mutating func keep(_ role: RoleRecord) {
        roles[role.key] = role
        // The holders of a shared role usually have the same roles, and then the same permissions.
        var byRoles: [[ByteText]: KeyPermissions] = [:]
        for user in users.values where user.roles.contains(role.key) {
            let granted: KeyPermissions = byRoles[user.roles] ?? KeyPermissions(user, roles)
            byRoles[user.roles] = granted
            permissions[user.key] = granted
        }
    }

    /// Whether there was one.
    mutating func removeUser(_ name: ByteText) -> Bool {
        permissions[name] = nil
        return users.removeValue(forKey: name) != nil
    }

    /// Whether there was one. The users who have it are the caller's to change.
    mutating func removeRole(_ name: ByteText) -> Bool { roles.removeValue(forKey: name) != nil }

    // MARK: Who may do what

    /// Why this user may not do what only administrators do; nil when it may, or when authentication is off.
    public func refusalOfAdministration(_ user: ByteText) -> EtcdError? {
        guard isEnabled else { return nil }
        guard !user.isEmpty else { return .userEmpty }
        guard let permissions = permissions[user] else { return .userNotFound }
        return permissions.isRoot ? nil : .permissionDenied
    }

    public enum Access: Sendable { case read, write }

    /// Why the user may not read or write these keys.
    /// - Parameter revision: what the user was checked against when the request was made; 0 when there was no user.
    public func refusal(of access: Access, key: [UInt8], rangeEnd: [UInt8], _ user: ByteText, at revision: UInt64) -> EtcdError? {
        guard isEnabled else { return nil }
        if revision == 0 { return .userEmpty }
        if revision < self.revision { return .authOldRevision }
        guard let permissions = permissions[user] else { return .permissionDenied }
        return permissions.isRoot || permissions.permits(access, key: key, rangeEnd: rangeEnd) ? nil : .permissionDenied
    }

    /// For a key that the user may access: the next key above it that the user may not, or nil if there is none.
    func endOfPermitted(_ access: Access, from key: [UInt8], _ user: ByteText) -> [UInt8]? {
        guard isEnabled, let permissions = permissions[user], !permissions.isRoot else { return nil }
        return permissions.span(for: access, containing: key)?.end
    }

    /// The hash; nil if there is no such user.
    public func password(of user: ByteText) -> ByteText? { users[user].map { ByteText($0.password) } }

    /// Whether the user's roles still let it read everything that they did in an earlier table.
    public func permitsAllReads(of user: ByteText, in earlier: AuthenticationTable) -> Bool {
        guard let before = earlier.permissions[user] else { return true }
        return permissions[user]?.permitsAllReads(of: before) ?? false
    }
}

extension UserRecord {
    var key: ByteText { ByteText(name) }
    var isRoot: Bool { roles.contains(AuthenticationTable.root) }
    /// It proves who it is by its certificate alone.
    public var hasNoPassword: Bool { options?.noPassword ?? false }
}

extension RoleRecord {
    var key: ByteText { ByteText(name) }
}
