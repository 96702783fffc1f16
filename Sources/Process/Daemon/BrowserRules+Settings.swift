import Configuration
import HTTP
import LinuxHost

extension BrowserRules {
    public init(_ member: MemberConfiguration) {
        let urls: [EndpointURL] = member.listenClientURLs + member.listenClientHTTPURLs + member.advertiseClientURLs
        self.init(origins: member.corsOrigins, names: [HostName.current] + urls.map(\.host) + member.hostWhitelist)
    }

    public init(_ proxy: ProxyConfiguration) {
        self.init(
            origins: proxy.corsOrigins, names: [HostName.current] + proxy.listenClientURLs.map(\.host) + proxy.hostWhitelist)
    }
}
