import NIOCore

/// Refuses the requests that a web page makes through a browser, unless its origin is listed. See docs/design/browsers.md.
public struct BrowserRules: Sendable {
    /// Monitors fetch these under any name, and people follow links to them.
    private static let statusPaths: Set<String> = [
        "/health", "/livez", "/readyz", "/metrics", "/version", "/proxy/health", "/proxy/metrics",
    ]

    private let origins: Set<String>
    private let names: Set<String>

    /// - Parameters:
    ///   - origins: `*` stands for all.
    ///   - names: this host's, which no other site can point at it.
    public init(origins: [String] = [], names: [String] = []) {
        self.origins = Set(origins.map(Self.canonical))
        self.names = Set(names.map(\.asciiLowercased) + ["localhost"])
    }

    /// The fields that let a page read the response. Without a list, other clients get etcd's.
    public func fields(for request: HTTPRequest) -> [HTTPField] {
        if origins.contains("*") || origins.isEmpty && !request.mayComeFromPage { return Self.fields(allowing: "*") }
        guard let origin = request.first("origin"), origins.contains(Self.canonical(origin)) else { return [] }
        return Self.fields(allowing: origin)
    }

    /// nil if the request may be served.
    func refusal(of request: HTTPRequest, isEncrypted: Bool) -> String? {
        guard request.mayComeFromPage, !origins.contains("*") else { return nil }
        let (host, site): (String, String?) = (request.first("host") ?? "", request.first("sec-fetch-site"))
        if let origin = request.first("origin").map(Self.canonical) {
            if origins.contains(origin) || Self.isWebSocketLibrary(request, origin: origin, host: host) { return nil }
            // A reverse proxy may have ended TLS, or rewritten the host.
            let isOwn: Bool = site == "same-origin" || ["http://", "https://"].contains { Self.canonical($0 + host) == origin }
            guard isOwn else { return Self.otherOrigin }
        } else {
            if Self.statusPaths.contains(request.path) { return nil }
            if site == "cross-site" || site == "same-site" { return Self.otherOrigin }
        }
        // The owner of any other name could point it at this address, which gives its pages the same origin.
        let name: String = Self.hostname(host).asciiLowercased
        guard !isEncrypted, !names.contains(name), (try? SocketAddress(ipAddress: name, port: 0)) == nil else { return nil }
        return "quorate: a browser must use an IP address or this host's name; to allow another name, list it in host-whitelist"
    }

    /// A Host field without its port and brackets. One that has no port is left whole.
    public static func hostname(_ host: String) -> String {
        guard let colon = host.lastIndex(of: ":") else { return host }
        let name = host[..<colon]
        if name.hasPrefix("["), name.hasSuffix("]") { return String(name.dropFirst().dropLast()) }
        return name.contains(":") || name.contains("[") || name.contains("]") ? host : String(name)
    }

    private static let otherOrigin: String = "quorate: requests from another origin are refused; to allow one, list it in cors"

    /// As its origin, a library sends the host that it has dialled, or a placeholder. A proxy hides the dialled host.
    private static func isWebSocketLibrary(_ request: HTTPRequest, origin: String, host: String) -> Bool {
        guard request.first("sec-websocket-key") != nil, !request.hasBrowserFields else { return false }
        let name: String = hostname(String(origin.split(separator: "/").dropFirst().first ?? Substring(origin)))
        return [hostname(host).asciiLowercased, "localhost", "127.0.0.1"].contains(name)
            || request.first("x-forwarded-for") != nil
    }

    /// As browsers write it: in lower case, and without a default port.
    private static func canonical(_ origin: String) -> String {
        let text: String = origin.asciiLowercased
        let port: String = text.hasPrefix("https://") ? ":443" : ":80"
        return text.hasSuffix(port) ? String(text.dropLast(port.count)) : text
    }

    private static func fields(allowing origin: String) -> [HTTPField] {
        [
            HTTPField("access-control-allow-methods", "POST, GET, OPTIONS, PUT, DELETE"),
            HTTPField("access-control-allow-origin", origin),
            HTTPField("access-control-allow-headers", "accept, content-type, authorization"),
        ]
    }
}

extension HTTPRequest {
    public var mayComeFromPage: Bool { first("origin") != nil || hasBrowserFields }

    /// A page can change the user agent in some browsers, but it can remove none of the other fields.
    fileprivate var hasBrowserFields: Bool {
        if first("sec-fetch-site") != nil { return true }
        if let agent = first("user-agent"), agent.hasPrefix("Mozilla/") {
            if !agent.split(separator: "/").contains(where: { $0.hasSuffix("PowerShell") }) { return true }
        }
        // Node.js sends a language too, with a mode but without a site.
        return first("accept-language") != nil && first("connection") != nil && first("sec-fetch-mode") == nil
    }
}
