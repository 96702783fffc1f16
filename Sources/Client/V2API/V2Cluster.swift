import Bytes

/// The endpoints of the v2 API apart from keys. They present the proxies as the members, because no member serves that API.
public struct V2Cluster {
    private struct Proxy {
        let name: String
        let url: String

        var id: String { String(Array(url.utf8).withBytes { FNV1a.hash64($0) }, radix: 16) }
        var json: JSON {
            .fields(["id": .string(id), "name": .string(name), "peerURLs": .array([]), "clientURLs": .array([.string(url)])])
        }
    }

    private let proxies: [Proxy]

    /// - Parameter scheme: for an address without one.
    public init(proxies: [(name: String, address: String)], scheme: String) {
        self.proxies = proxies.map {
            Proxy(name: $0.name, url: $0.address.contains("://") ? $0.address : "\(scheme)://\($0.address)")
        }
    }

    public func response(method: String, path: String) -> V2Response {
        let isRead: Bool = method == "GET" || method == "HEAD"
        let names: [Substring] = Array(path.split(separator: "/").dropFirst())
        switch (names.first, proxies.first) {
        case ("auth", _):
            return .unsupported(
                "v2 authentication is not supported: manage v3 users and roles with `quorate ctl user` and `role`")
        case ("members", _) where !isRead:
            // etcdctl shows the message of a conflict only.
            return .unsupported(
                "changes of membership are not supported through the v2 API: use `quorate ctl member`", status: 409)
        case ("machines", _) where !isRead, ("stats", _) where !isRead: return .methodNotAllowed("GET,HEAD")
        case ("machines", _) where names.count == 1:
            return V2Response(200, [V2Response.plainText], Array(proxies.map(\.url).joined(separator: ", ").utf8))
        case ("members", _) where names.count == 1: return V2Response(200, .fields(["members": .array(proxies.map(\.json))]))
        case ("members", let first?) where names.dropFirst() == ["leader"]: return V2Response(200, first.json)
        case ("members", _): return V2Response(404, .fields(["message": .string("Not found")]))
        case ("stats", let first?) where names.dropFirst() == ["self"]:
            let leader: JSON = .fields(["leader": .string(first.id)])
            return V2Response(
                200,
                .fields([
                    "name": .string(first.name), "id": .string(first.id), "state": .string("StateLeader"), "leaderInfo": leader,
                ]))
        case ("stats", let first?) where names.dropFirst() == ["leader"]:
            return V2Response(200, .fields(["leader": .string(first.id), "followers": .object([])]))
        case ("stats", _): return .unsupported("statistics of the v2 store are not supported: read /metrics")
        default: return V2Response(404, [V2Response.plainText], Array("404 page not found\n".utf8))
        }
    }
}

extension V2Response {
    fileprivate static let plainText: (name: String, value: String) = ("Content-Type", "text/plain; charset=utf-8")

    /// Clients would take status 501 for a failed member.
    fileprivate static func unsupported(_ message: String, status: Int = 400) -> V2Response {
        V2Response(status, .fields(["message": .string("quorate proxy: " + message)]))
    }

    static func methodNotAllowed(_ allowed: String) -> V2Response {
        V2Response(
            405, [plainText, ("X-Content-Type-Options", "nosniff"), ("Allow", allowed)], Array("Method Not Allowed\n".utf8))
    }
}
