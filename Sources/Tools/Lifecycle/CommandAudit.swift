import Bytes
import CommandLine
import Configuration
import Glibc
import LinuxHost
import MemberAccess
import Telemetry

/// Records an administrative command in the audit log of this host's member: through the member, or else in its file.
public struct CommandAudit {
    /// Other flags may hold a secret.
    private static let recordedFlags: [String] = ["address", "client", "from", "lost", "member", "name", "out", "peers", "ttl"]
    private static let recordedSwitches: [String] = [
        "delete-old-data", "disable-secret", "finish", "force", "proxy", "rejoin", "replace", "standby", "switch-cluster",
    ]

    private let command: String
    private let details: [String: String]

    public init(_ command: String, _ words: CommandWords) {
        var details: [String: String] = words.values.filter { Self.recordedFlags.contains($0.key) && !$0.value.contains("@") }
        for name in Self.recordedSwitches where words.isOn(name) { details[name] = "true" }
        // Not its value, which may be the secret itself by mistake.
        if words.values["secret-file"] != nil { details["secret-file"] = "true" }
        // That of `join` is a token.
        if command != "join" { details["operand"] = words.others.first }
        (self.command, self.details) = (command, details)
    }

    private static var user: String {
        let own: String = getpwuid(getuid()).map { String(cString: $0.pointee.pw_name) } ?? String(getuid())
        return getenv("SUDO_USER").map { "\(own) (sudo by \(String(cString: $0)))" } ?? own
    }

    /// For a command that is given a member's data directory.
    public func record(dataDirectory: String, error: String?) {
        if let (layout, member) = HostLayout.owner(ofDataDirectory: dataDirectory) { record(at: member, layout, error: error) }
    }

    func record(at member: MemberConfiguration, _ layout: HostLayout, error: String?) {
        let action: AuditedAction = AuditedAction(command: command, user: Self.user, details, error: error)
        if layout.socket(of: member).record(action) { return }
        guard !member.audit.path.isEmpty, let problem = Self.append(action.line(at: .now()), for: member) else {
            return
        }
        Progress.warn("this command is not in the audit log: the member does not respond, and \(problem)")
    }

    /// Returns why that failed.
    private static func append(_ line: [UInt8], for member: MemberConfiguration) -> String? {
        let path: String = member.audit.path
        guard path.hasPrefix("/"), !AuditSettings.isStream(path) else {
            return "only the member can write to \(path)"
        }
        // The member must be able to open a file that this creates.
        return HostLayout.asOwner(
            of: access(member.dataDirectory, F_OK) == 0 ? member.dataDirectory : LinuxDisk().parent(of: path)
        ) {
            let descriptor: Int32 = open(path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0o600)
            defer { if descriptor >= 0 { close(descriptor) } }
            let isWritten: Bool = descriptor >= 0 && write(descriptor, line, line.count) == line.count
            return isWritten ? nil : "\(path): \(String(cString: strerror(errno)))"
        }
    }
}
