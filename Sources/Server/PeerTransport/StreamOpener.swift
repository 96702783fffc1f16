import HTTP
import Records

/// What a request for a stream reveals about the program that makes it.
enum StreamOpener: Equatable {
    case announcesFence
    /// Go's HTTP client made it: etcd, or a proxy in front of any member.
    case mayBeEtcd
    /// An earlier Quorate release, which sends no `User-Agent`.
    case other

    static let announcement: HTTPField = HTTPField("X-Quorate-Proposal-Fence", "1")

    init(_ request: HTTPRequest) {
        if request.first("x-quorate-proposal-fence") != nil {
            self = .announcesFence
        } else {
            self = request.first("user-agent")?.hasPrefix("Go-http-client/") == true ? .mayBeEtcd : .other
        }
    }

    /// Whether a response to `GET /version` confirms ``mayBeEtcd``. It proves nothing alone: while they stop, releases up to 0.4.0
    /// respond exactly as etcd does.
    static func isEtcd(_ response: HTTPResponse) -> Bool {
        guard response.status == 200, let versions = try? PeerVersions(decodingJSON: response.body) else { return false }
        return versions.server != nil && !versions.isQuorate && !versions.isStopping
    }
}
