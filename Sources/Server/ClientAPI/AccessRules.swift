import Bytes
import HTTP

/// `--host-whitelist`, applied as etcd does, and the CORS fields of the client port.
public struct AccessRules: Sendable {
    let browsers: BrowserRules
    private let hosts: Set<String>
    private let allowsAllHosts: Bool

    /// - Parameter hosts: `*`, or nothing, stands for all.
    public init(browsers: BrowserRules = BrowserRules(), hosts: [String] = ["*"]) {
        self.browsers = browsers
        self.hosts = Set(hosts)
        allowsAllHosts = hosts.isEmpty || hosts.contains("*")
    }

    /// The refusal of a request whose Host names no allowed one; nil when it may pass. Protects members without TLS from pages that
    /// have their name resolve to the member's address (CVE-2018-5702).
    func refusal(host: String?) -> String? {
        if allowsAllHosts { return nil }
        let name = BrowserRules.hostname(host ?? "")
        guard !hosts.contains(name) else { return nil }
        return """

            etcd received your request, but the Host header was unrecognized.

            To fix this, choose one of the following options:
            - Enable TLS, then any HTTPS request will be allowed.
            - Add the hostname you want to use to the whitelist in settings.
              - e.g. etcd --host-whitelist \(GoText.quoted(name))

            This requirement has been added to help prevent "DNS Rebinding" attacks (CVE-2018-5702).

            """
    }
}
