import CommandLine
import Configuration
import Daemon
import HTTP
import LinuxHost
import Polling

/// Words the errors of the callers that may not use the proxy.
struct RefusalWording: Sendable {
    /// The flags that lead `quorate proxy allow` to this proxy; nil if it has no configuration file.
    private let flags: String?
    private let condition: String

    init(_ configuration: ProxyConfiguration, hasIdentity: Bool) {
        let file: String = configuration.configurationFile
        flags =
            file.isEmpty
            ? nil : file == "/etc/quorate/proxy.yaml" ? "" : " --config-file " + LinuxDisk().resolve(file).shellQuoted
        condition = hasIdentity ? "" : " while authentication is disabled"
    }

    func access(_ verdict: CallerGate.Verdict, _ caller: SocketCaller) -> ClientAccess {
        switch verdict {
        case .allowed: .full
        case .leftToMembers: .withAuthentication
        case .waiting, .undecided:
            .refused(
                .init(
                    "quorate proxy: this client is served only with authentication, and no member has confirmed that it is enabled",
                    caller: nil))
        case .refused(let name): .refused(refusal(of: caller, name: name))
        }
    }

    private func refusal(of caller: SocketCaller, name: String?) -> ClientAccess.Refusal {
        let who: String = caller.label(name: name)
        let remedy: String
        switch caller {
        case .account(let id):
            let word: String = (name ?? "\(id)").shellQuoted
            remedy =
                flags.map { "To allow it, run as root: quorate proxy allow \(word)\($0)" }
                ?? "To allow it, add \(word) to the proxy's --allowed-users"
        case .remote: remedy = "Require client certificates at the proxy, or set allow-remote-clients"
        case .unknown: remedy = "The kernel did not report its account. To allow all accounts, set allowed-users: '*'"
        }
        return ClientAccess.Refusal("quorate proxy: \(who) may not use this proxy\(condition). \(remedy)", caller: who)
    }
}
