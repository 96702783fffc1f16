import Addresses
import HTTP

extension HTTPExchange {
    /// Fields that speak of one connection only (RFC 9110, section 7.6.1), and those that this side sets itself.
    static let hopByHop: Set<String> = [
        "connection", "keep-alive", "proxy-authenticate", "proxy-authorization", "proxy-connection", "te", "trailer",
        "transfer-encoding", "upgrade", "expect", "host", "content-length", "http2-settings",
    ]

    /// The proxy has checked these. The member could not, because its Host field is another one.
    private static let originFields: Set<String> = ["origin", "sec-fetch-site"]

    /// The request's fields as a member at this address is to have them.
    /// - Parameters:
    ///   - bodyLength: nil if the body is passed on in chunks as it comes.
    ///   - isRelayed: The proxy reads the messages, so they must not be compressed.
    func fields(for address: EndpointAddress, bodyLength: Int?, isRelayed: Bool) -> [HTTPField] {
        // What "connection" names is for this connection only too.
        let named = request.words(of: "connection").union(isRelayed ? ["accept-encoding", "sec-websocket-extensions"] : [])
        var fields = [HTTPField("host", address.requestAuthority)]
        var forwardedFor: [String] = []
        for field in request.fields where !Self.hopByHop.contains(field.name) && !named.contains(field.name) {
            if Self.originFields.contains(field.name) { continue }
            if field.name == "x-forwarded-for" { forwardedFor.append(field.value) } else { fields.append(field) }
        }
        if connection.access != .full { fields.append(HTTPField("grpc-metadata-\(ClientAccess.markKey)", "true")) }
        if let address = connection.forwardedAddress { forwardedFor.append(address) }
        if !forwardedFor.isEmpty { fields.append(HTTPField("x-forwarded-for", forwardedFor.joined(separator: ", "))) }
        // On a connection that is kept, Go's servers read the body to its end before they respond.
        guard let bodyLength else {
            return fields + [HTTPField("transfer-encoding", "chunked"), HTTPField("connection", "close")]
        }
        if bodyLength > 0 || request.method == "POST" || request.method == "PUT" {
            fields.append(HTTPField("content-length", "\(bodyLength)"))
        }
        return fields
    }
}

extension ConnectionInfo {
    /// For `X-Forwarded-For`; nil for a Unix socket.
    var forwardedAddress: String? {
        peerDescription.hasPrefix("unix") ? nil : peerDescription.lastIndex(of: ":").map { String(peerDescription[..<$0]) }
    }
}

extension HTTPRequest {
    /// The words of a list, in lower case; the field may come several times.
    fileprivate func words(of name: String) -> Set<String> {
        var words: Set<String> = []
        for field in fields where field.name == name {
            for part in field.value.asciiLowercased.split(separator: ",") {
                words.insert(String(part.filter { $0 != " " && $0 != "\t" }))
            }
        }
        return words
    }

    /// The beginning of a WebSocket (RFC 6455, section 4.1). No other protocol is joined. Java's client offers cleartext HTTP/2 with every first
    /// request, and no member speaks that on this port.
    var offersWebSocket: Bool {
        version == .http11 && method == "GET" && words(of: "upgrade").contains("websocket")
            && words(of: "connection").contains("upgrade")
    }

    /// Another method than that of the request line may be meant.
    var overridesMethod: Bool {
        fields.contains { ["x-http-method-override", "x-http-method", "x-method-override"].contains($0.name) }
    }
}
