import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient

extension ControlCommand {
    private static let interactiveFlag = Flag("interactive", "Prompt for the password; false reads it from standard input.")

    static let userCommands: [Command] = [
        command("auth enable", "Enable authentication.", run: enable),
        command("auth disable", "Disable authentication.", run: disable),
        command("auth status", "Show whether authentication is enabled.", run: authStatus),
        command(
            "user add NAME[:PASSWORD]", "Create a user.",
            [
                Flag("no-password", "Create a user without a password, for client certificate authentication."),
                Flag("new-user-password", "PASSWORD", "Password of the new user."),
                interactiveFlag,
            ], run: addUser),
        ensureUserCommand,
        command("user delete NAME", "Delete a user.", run: deleteUser),
        command(
            "user get NAME", "Show a user's roles.", [Flag("detail", "Also show the permissions of each role.")], run: getUser),
        command("user list", "List the users.", run: listUsers),
        command(
            "user passwd NAME", "Change a user's password.", [interactiveFlag],
            notes:
                "To reset a lost root password, start one member with --client-cert-auth and --trusted-ca-file, and connect with the --cert and --key of a "
                + "certificate whose common name is root.", run: changePassword),
        command("user grant-role NAME ROLE", "Grant a role to a user.", run: grantRole),
        command("user revoke-role NAME ROLE", "Revoke a role from a user.", run: revokeRole),
    ]

    private static func enable(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "auth enable command does not accept any arguments")
        do throws(CommandFailure) { _ = try run.ask(AuthEnableRequest()) } catch {
            guard error.description == EtcdError.rootRoleNotExist.message else { throw error }
            // The one role that somebody has to have, and that everybody forgets.
            _ = try? run.ask(AuthRoleAddRequest(name: "root"))
            _ = try run.ask(AuthUserGrantRoleRequest(user: "root", role: "root"))
            _ = try run.ask(AuthEnableRequest())
        }
        run.output.line("Authentication Enabled")
    }

    private static func disable(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "auth disable command does not accept any arguments")
        _ = try run.ask(AuthDisableRequest())
        run.output.line("Authentication Disabled")
    }

    private static func authStatus(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "auth status command does not accept any arguments")
        let status = try run.ask(AuthStatusRequest())
        try run.show(status) { output in
            output.line("Authentication Status: \(status.enabled)")
            output.line("AuthRevision: \(status.authRevision)")
        }
    }

    // MARK: Users

    private static func addUser(_ run: Invocation) throws(CommandFailure) {
        let given = try run.operands(1...1, "user add command requires user name as its argument")[0]
        var request = AuthUserAddRequest(name: ByteText(argument: given))
        if run.isOn("no-password") {
            request.options = UserAddOptions(noPassword: true)
        } else if let password = run.words.values["new-user-password"], !password.isEmpty {
            request.password = ByteText(argument: password)
        } else {
            let (name, attached) = given.cut(at: ":")
            guard !name.isEmpty else { throw .usage("empty user name is not allowed") }
            request.name = ByteText(argument: name)
            let password = if let attached { attached } else { try newPassword(given, run) }
            request.password = ByteText(argument: password)
        }
        let response = try run.ask(request)
        try run.show(response, fields: { $0.header(response.header) }) {
            $0.echo("User \(ArgumentBytes.text(request.name.bytes)) created")
        }
    }

    private static func newPassword(_ user: String, _ run: Invocation) throws(CommandFailure) -> String {
        guard run.words.truth("interactive") == false else { return try Password.new(for: user) }
        return try Password.firstWord(allowsEmpty: run.isEtcdctl, warn: run.warn)
    }

    private static func deleteUser(_ run: Invocation) throws(CommandFailure) {
        let name = try run.operands(1...1, "user delete command requires user name as its argument")[0]
        let response = try run.ask(AuthUserDeleteRequest(name: ByteText(argument: name)))
        try run.show(response, fields: { $0.header(response.header) }) { $0.echo("User \(name) deleted") }
    }

    private static func getUser(_ run: Invocation) throws(CommandFailure) {
        let name = try run.operands(1...1, "user get command requires user name as its argument")[0]
        let user = try run.ask(AuthUserGetRequest(name: ByteText(argument: name)))
        guard run.isOn("detail") else {
            return try run.show(user) { output in
                output.echo("User: \(name)")
                output.line(Array("Roles:".utf8) + user.roles.flatMap { [UInt8(ascii: " ")] + $0.bytes })
            }
        }
        run.output.echo("User: \(name)")
        for role in user.roles {
            run.output.line()
            try show(try run.ask(AuthRoleGetRequest(role: role)), ArgumentBytes.text(role.bytes), run)
        }
    }

    private static func listUsers(_ run: Invocation) throws(CommandFailure) {
        _ = try run.operands(0...0, "user list command requires no arguments")
        let response = try run.ask(AuthUserListRequest())
        try run.show(response) { output in for name in response.users { output.line(name.bytes) } }
    }

    private static func changePassword(_ run: Invocation) throws(CommandFailure) {
        let name = try run.operands(1...1, "user passwd command requires user name as its argument")[0]
        let response = try setPassword(ByteText(argument: try newPassword(name, run)), of: name, run)
        try run.show(response, fields: { $0.header(response.header) }) { $0.line("Password updated") }
    }

    static func setPassword(_ password: ByteText, of name: String, _ run: Invocation) throws(CommandFailure)
        -> AuthUserChangePasswordResponse
    {
        let (client, user) = (try run.cluster(), ByteText(argument: name))
        let noPassword: CommandFailure = cannotHavePassword(name)
        let response: AuthUserChangePasswordResponse
        do throws(ClientFailure) {
            response = try client.ask(AuthUserChangePasswordRequest(name: user, password: password))
        } catch {
            throw concernsUserWithoutPassword(error) ? noPassword : CommandFailure(error)
        }
        // etcd reports success for such a user. Only a login shows the difference, and only while authentication is enabled.
        do throws(ClientFailure) { _ = try client.ask(AuthenticateRequest(name: user, password: password)) } catch {
            if concernsUserWithoutPassword(error) { throw noPassword }
            if error.isRefusal(.authFailed) { throw CommandFailure("user \(name) cannot log in with the new password: \(error)") }
        }
        return response
    }

    static func cannotHavePassword(_ name: String) -> CommandFailure {
        CommandFailure("user \(name) was added with --no-password and cannot have one: delete the user and add it again")
    }

    static func concernsUserWithoutPassword(_ failure: ClientFailure) -> Bool {
        guard case .refused(let status) = failure else { return false }
        return status.message.hasSuffix("password was given for no password user")
    }

    private static func grantRole(_ run: Invocation) throws(CommandFailure) {
        let names = try run.operands(2...2, "user grant command requires user name and role name as its argument")
        let response = try run.ask(
            AuthUserGrantRoleRequest(user: ByteText(argument: names[0]), role: ByteText(argument: names[1])))
        try run.show(response, fields: { $0.header(response.header) }) {
            $0.echo("Role \(names[1]) is granted to user \(names[0])")
        }
    }

    private static func revokeRole(_ run: Invocation) throws(CommandFailure) {
        let names = try run.operands(2...2, "user revoke-role requires user name and role name as its argument")
        let response = try run.ask(
            AuthUserRevokeRoleRequest(name: ByteText(argument: names[0]), role: ByteText(argument: names[1])))
        try run.show(response, fields: { $0.header(response.header) }) {
            $0.echo("Role \(names[1]) is revoked from user \(names[0])")
        }
    }
}
