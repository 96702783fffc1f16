import Bytes
import Digests
import EtcdAPI
import StateMachine

/// Who may use a database, in a form that can be compared and that contains no password hashes.
public struct AccessSummary: Equatable, Sendable {
    public static let controlPath: String = "/v1/access"

    private let isEnabled: Bool
    /// By quoted name: each user's roles, a digest of each user's password hash, and a digest of each role's permissions.
    private let grants: [String: String]
    private let passwords: [String: String]
    private let roles: [String: String]

    public init(_ table: AuthenticationTable) {
        func digest(_ bytes: [UInt8]) -> String { SHA256.digest(bytes).prefix(8).map(GoText.hexadecimal).joined() }
        isEnabled = table.isEnabled
        grants = table.users.values.reduce(into: [:]) {
            $0[GoText.quoted($1.name)] = $1.roles.map { GoText.quoted("\($0)") }.joined(separator: ", ")
        }
        passwords = table.users.values.reduce(into: [:]) { $0[GoText.quoted($1.name)] = digest($1.password) }
        roles = table.roles.values.reduce(into: [:]) { $0[GoText.quoted($1.name)] = digest($1.encoded()) }
    }

    /// The lines of a plan that replaces `present` with this.
    /// - Parameter present: nil if there is nothing to compare with.
    public func changes(from present: AccessSummary?) -> [String] {
        let state: String =
            isEnabled
            ? "Authentication will be enabled: clients need a user."
            : "Authentication will be DISABLED: every client that reaches a proxy or has a certificate can read and write all keys."
        guard let present else {
            return [state] + Self.line("These users have their roles and passwords of that time", Array(grants.keys))
        }
        func only(_ one: [String: String], _ other: [String: String]) -> [String] { one.keys.filter { other[$0] == nil } }
        func changed(_ one: [String: String], _ other: [String: String]) -> [String] {
            one.filter { other[$0] ?? $1 != $1 }.map(\.key)
        }
        func withRoles(_ user: String) -> String {
            "\(user) (roles: \(grants[user].flatMap { $0.isEmpty ? nil : $0 } ?? "none"))"
        }
        let lines: [[String]] = [
            isEnabled == present.isEnabled ? [] : [state],
            Self.line("Users that return", only(grants, present.grants).map(withRoles)),
            Self.line("Users that are deleted", only(present.grants, grants)),
            Self.line("Users that get their earlier roles", changed(grants, present.grants).map(withRoles)),
            Self.line("Users that get their earlier password", changed(passwords, present.passwords)),
            Self.line("Roles that return", only(roles, present.roles)),
            Self.line("Roles that are deleted", only(present.roles, roles)),
            Self.line("Roles that get their earlier permissions", changed(roles, present.roles)),
        ]
        return self == present ? ["Users, roles and the authentication setting do not change."] : lines.flatMap(\.self)
    }

    private static func line(_ title: String, _ names: [String]) -> [String] {
        names.isEmpty ? [] : ["\(title): \(names.sorted().joined(separator: ", "))."]
    }

    public init?(_ json: JSON) {
        guard let isEnabled = json["enabled"]?.bool else { return nil }
        self.isEnabled = isEnabled
        (grants, passwords, roles) = (
            json["grants"]?.strings ?? [:], json["passwords"]?.strings ?? [:], json["roles"]?.strings ?? [:]
        )
    }

    public var json: JSON {
        .fields([
            "enabled": .bool(isEnabled), "grants": .strings(grants), "passwords": .strings(passwords), "roles": .strings(roles),
        ])
    }
}
