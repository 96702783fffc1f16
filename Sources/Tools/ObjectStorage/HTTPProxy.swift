import Addresses
import Bytes
import HTTP

/// The proxy that `HTTP_PROXY` or `HTTPS_PROXY` names for a server.
struct HTTPProxy: Sendable {
    let host: String
    let port: Int
    /// Whether the connection to the proxy itself uses TLS.
    let isSecure: Bool
    /// The value of `Proxy-Authorization`.
    let authorization: String?

    var address: ConnectAddress { .tcp(host: host, port: port) }

    /// nil for a direct connection. Lower-case variables take precedence, as in curl and the AWS CLI.
    init?(for bucket: ServiceAddress, _ environment: [String: String]) throws(ObjectStorageProblem) {
        func variable(_ name: String) -> (name: String, value: String)? {
            [name, name.uppercased()].lazy.map { ($0, environment[$0] ?? "") }.first { !$0.1.isEmpty }
        }
        guard case .tcp(let target, let targetPort) = bucket.connect,
            let (name, url) = variable(bucket.isSecure ? "https_proxy" : "http_proxy")
        else { return nil }
        let exceptions = (variable("no_proxy")?.value ?? "").lowercased().split { $0 == "," || $0.isWhitespace }
        guard !exceptions.contains(where: { Self.matches($0, host: target.lowercased(), port: targetPort) }) else { return nil }

        // The URL may contain a password, so it is not quoted.
        let invalid = ObjectStorageProblem(.settings, name, "expected http[s]://[USER:PASSWORD@]HOST[:PORT]")
        isSecure = url.lowercased().hasPrefix("https://")
        var rest = url.dropFirst(isSecure ? 8 : url.lowercased().hasPrefix("http://") ? 7 : 0)
        if rest.hasSuffix("/") { rest.removeLast() }
        guard !rest.contains("/") else { throw invalid }
        if let at = rest.lastIndex(of: "@") {
            // In a URL's user information a plus sign is literal.
            let encoded = String(rest[..<at])
            guard let user = PercentEncoding.decode(encoded) else { throw invalid }
            var field = ByteWriter()
            Array((encoded.contains(":") ? user : user + ":").utf8).withUnsafeBytes { Base64.encode($0, into: &field) }
            authorization = "Basic " + String(decoding: field.array(), as: UTF8.self)
            rest = rest[at...].dropFirst()
        } else {
            authorization = nil
        }
        guard let parsed = try? EndpointAddress(parsing: String(rest), defaultPort: isSecure ? 443 : 80), !parsed.isUnixSocket
        else {
            throw invalid
        }
        host = parsed.host
        port = Int(parsed.port)
    }

    /// One entry of `NO_PROXY`: `*`, a domain with its subdomains, an address or a CIDR block; names and addresses may have a port.
    private static func matches(_ entry: Substring, host: String, port: Int) -> Bool {
        if entry == "*" { return true }
        if entry.contains("/") {
            return AddressPattern(String(entry))?.matches(EndpointAddress(scheme: .http, host: host, port: 0)) ?? false
        }
        var name = entry
        if IPAddressBytes(String(entry)) == nil, entry.hasSuffix(":\(port)") { name.removeLast(":\(port)".count) }
        if let address = IPAddressBytes(host) { return address == IPAddressBytes(String(name.filter { $0 != "[" && $0 != "]" })) }
        name = name.drop { $0 == "*" || $0 == "." }
        return !name.isEmpty && (host == name || host.hasSuffix("." + name))
    }
}
