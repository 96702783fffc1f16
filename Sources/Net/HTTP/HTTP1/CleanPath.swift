import Bytes

/// A path as Go's HTTP servers want it, to which they send clients on: without empty, `.` and `..` segments.
public struct CleanPath {
    let text: String

    /// nil for a path that is clean already.
    public init?(from path: String) {
        guard Self.mayBeUnclean(path) else { return nil }
        var segments: [Substring] = []
        let given = path.split(separator: "/", omittingEmptySubsequences: true)
        for segment in given where segment != "." {
            if segment == ".." { _ = segments.popLast() } else { segments.append(segment) }
        }
        var clean = "/" + segments.joined(separator: "/")
        if path.hasSuffix("/"), !segments.isEmpty { clean += "/" }
        guard clean != path else { return nil }
        text = clean
    }

    /// A look at each byte: every request passes here.
    private static func mayBeUnclean(_ path: String) -> Bool {
        let slash = UInt8(ascii: "/")
        var isAfterSlash = false
        for byte in path.utf8 {
            if isAfterSlash, byte == slash || byte == UInt8(ascii: ".") { return true }
            isAfterSlash = byte == slash
        }
        return path.utf8.first != slash
    }
}

extension HTTPExchange {
    /// Redirects as Go's HTTP servers do.
    public func redirect(to path: CleanPath, fields: [HTTPField] = []) {
        let target: String = request.query.isEmpty ? path.text : "\(path.text)?\(request.query)"
        let fields: [HTTPField] = fields + [HTTPField("location", target)]
        guard request.method == "GET" || request.method == "HEAD" else { return respond(status: 301, fields: fields) }
        let escaped: String = target.replacing("&", with: "&amp;").replacing("<", with: "&lt;").replacing(">", with: "&gt;")
            .replacing("\"", with: "&#34;").replacing("'", with: "&#39;")
        respond(
            status: 301, fields: fields + [HTTPField("content-type", "text/html; charset=utf-8")],
            text: "<a href=\"\(escaped)\">Moved Permanently</a>.\n\n")
    }
}
