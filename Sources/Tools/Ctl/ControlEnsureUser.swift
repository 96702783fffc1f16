import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import LinuxHost

/// `user ensure`, for configuration management and for containers without a shell.
extension ControlCommand {
    static let ensureUserCommand: Command = command(
        "user ensure NAME", "Create or update a user, and a role of the same name.",
        [
            Flag("new-password-file", "FILE", "File whose first line is the password. Without it, a new user has none.").once,
            Flag("read", "PREFIX", "Let the role read the keys with this prefix. May be repeated."),
            Flag("readwrite", "PREFIX", "Let the role read and write the keys with this prefix. May be repeated."),
        ],
        notes:
            "It writes only what differs, so a repeated run logs no client out. The role loses its other permissions, and the user keeps its other roles.",
        examples: [
            "Give an application a password and its own prefix": "app --new-password-file app.password --readwrite /app/"
        ], run: ensureUser
    ).reporting(canChange: true)

    private static func ensureUser(_ run: Invocation) throws(CommandFailure) {
        let given: String = try run.operands(1...1, "user ensure command requires user name as its argument")[0]
        let name: ByteText = ByteText(argument: given)
        let password: ByteText? = try run.words.values["new-password-file"].map(password(in:))
        var wanted: [Permission] = []
        for (flag, kind) in [("read", Permission.Kind.read), ("readwrite", .readwrite)] {
            for prefix in run.words.all(flag) {
                let (key, end): ([UInt8], [UInt8]) = prefixRange(prefix.argumentBytes)
                wanted.removeAll { $0.key == key }
                wanted.append(Permission(permType: kind, key: key, rangeEnd: end))
            }
        }
        CommandReport.merge(
            .fields(["created": .bool(false), "password_changed": .bool(false), "permissions_changed": .bool(false)]))
        let exists: Bool = try run.ask(AuthUserListRequest()).users.contains(name)
        // First, so that a user who cannot have a password is left as it is.
        let newPassword: ByteText? =
            if exists, let password, try !hasPassword(password, user: given, run) { password } else { nil }
        if !exists {
            var request: AuthUserAddRequest = AuthUserAddRequest(name: name)
            if let password { request.password = password } else { request.options = UserAddOptions(noPassword: true) }
            _ = try run.ask(request)
            reportChange("created")
        }
        if try !run.ask(AuthRoleListRequest()).roles.contains(name) {
            _ = try run.ask(AuthRoleAddRequest(name: name))
            reportChange("permissions_changed")
        }
        // The role root has every permission, whatever it lists.
        if given != "root" { try setPermissions(wanted, of: name, run) }
        if try !run.ask(AuthUserGetRequest(name: name)).roles.contains(name) {
            _ = try run.ask(AuthUserGrantRoleRequest(user: name, role: name))
            reportChange("permissions_changed")
        }
        // Last, because this command may be logged in with the old password.
        if let newPassword {
            _ = try setPassword(newPassword, of: given, run)
            reportChange("password_changed")
        }
        run.output.echo("User \(given) is up to date")
    }

    private static func reportChange(_ field: String) {
        CommandReport.markChanged()
        CommandReport.set(field, .bool(true))
    }

    /// False also if that is unknown: etcd checks passwords only while authentication is enabled.
    private static func hasPassword(_ password: ByteText, user: String, _ run: Invocation) throws(CommandFailure) -> Bool {
        var settings: ClientSettings = try run.cluster().settings
        (settings.user, settings.onlyChecksPasswords) = ("", true)
        let client = ClusterClient(settings)
        defer { client.close() }
        do throws(ClientFailure) {
            _ = try client.ask(AuthenticateRequest(name: ByteText(argument: user), password: password))
        } catch {
            if error.isRefusal(.authFailed) || error.isRefusal(.authNotEnabled) { return false }
            throw concernsUserWithoutPassword(error) ? cannotHavePassword(user) : CommandFailure(error)
        }
        return true
    }

    /// Grants first, so that clients keep their access to keys that both the old and the new permissions cover.
    private static func setPermissions(_ wanted: [Permission], of role: ByteText, _ run: Invocation) throws(CommandFailure) {
        let present: [Permission] = try run.ask(AuthRoleGetRequest(role: role)).perm
        for permission in wanted where !present.contains(permission) {
            _ = try run.ask(AuthRoleGrantPermissionRequest(name: role, perm: permission))
            reportChange("permissions_changed")
        }
        for old in present where !wanted.contains(where: { $0.key == old.key && $0.rangeEnd == old.rangeEnd }) {
            _ = try run.ask(AuthRoleRevokePermissionRequest(role: role, key: old.key, rangeEnd: old.rangeEnd))
            reportChange("permissions_changed")
        }
    }

    private static func password(in path: String) throws(CommandFailure) -> ByteText {
        do { return ByteText(try PasswordFile(path).read()) } catch { throw .usage("--new-password-file \(error)") }
    }
}
