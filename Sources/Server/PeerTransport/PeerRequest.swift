import HTTP
import Raft
import Records

/// A plain HTTP request to a peer.
public struct PeerRequest: Sendable {
    public var method: String
    /// With scheme, authority and path.
    public var url: String
    public var fields: [HTTPField]
    public var body: [UInt8]
    /// From the beginning to the end of the answer, connecting included. On a new connection, it grows with the round trip to a distant peer.
    public var timeout: Duration
    /// A longer answer fails the request.
    public var maximumBodyBytes = 16 << 20
    /// Whether processing the request twice has the same effect as processing it once.
    public let isIdempotent: Bool

    /// - Parameter isIdempotent: by default, only a GET is.
    public init(
        _ method: String, url: String, fields: [HTTPField] = [], body: [UInt8] = [], timeout: Duration = .seconds(5),
        isIdempotent: Bool? = nil
    ) {
        self.method = method
        self.url = url
        self.fields = fields
        self.body = body
        self.timeout = timeout
        self.isIdempotent = isIdempotent ?? (method == "GET")
    }

    /// The POST that carries one raft message while no stream is up.
    ///
    /// It is not idempotent: a leader appends a forwarded proposal each time it arrives. Raft retransmits what it needs by itself.
    package init(posting message: Message, to url: PeerURL, fields: [HTTPField] = []) {
        self.init(
            "POST", url: url.description + "/raft", fields: fields + [HTTPField("Content-Type", "application/protobuf")],
            body: message.encoded(), timeout: .seconds(15))
    }

    /// The request as it is sent to `peer`, which is parsed from ``url``.
    func message(to peer: PeerURL) -> HTTP1ClientRequest {
        let path = url.dropFirst(peer.description.count)
        let length = body.isEmpty && method == "GET" ? [] : [HTTPField("content-length", "\(body.count)")]
        return HTTP1ClientRequest(
            method, path.isEmpty ? "/" : String(path), fields: [HTTPField("host", peer.authority)] + fields + length, body: body)
    }

    /// The rule for every automatic resend to a peer: the request is idempotent, or it never left this process.
    func mayResend(after error: PeerRequestError) -> Bool { isIdempotent || !error.mayHaveBeenProcessed }

    /// Whether to resend at once on a new connection, because the server may have closed a kept-alive one while it was idle.
    package func resendsOnNewConnection(after error: PeerRequestError, wasKeptAlive: Bool, responseBegan: Bool) -> Bool {
        guard case .closed = error, wasKeptAlive, !responseBegan else { return false }
        return mayResend(after: error)
    }
}

/// Why a request got no answer.
public enum PeerRequestError: Error, Equatable, Sendable, CustomStringConvertible {
    case badURL(String)
    case connect(String)
    case timeout
    case closed(String)
    case tooLarge

    init(_ error: HTTP1ClientError) {
        self =
            switch (error.cause, error.progress) {
            case (.timedOut, _): .timeout
            case (.responseTooLarge, _): .tooLarge
            case (_, .notSent): .connect(error.description)
            // The text that operators know from etcd.
            case (.closedByServer, _): .closed("EOF")
            default: .closed(error.description)
            }
    }

    /// ECONNREFUSED, as opposed to a timeout, an unreachable host, an unknown name or a TLS error.
    var isConnectionRefused: Bool {
        if case .connect(let reason) = self { reason.hasSuffix("connect: connection refused") } else { false }
    }

    /// False only if the request was certainly not sent.
    public var mayHaveBeenProcessed: Bool {
        switch self {
        case .badURL, .connect: false
        case .timeout, .closed, .tooLarge: true
        }
    }

    public var description: String {
        switch self {
        case .badURL(let url): "\"\(url)\" is not a valid peer URL"
        case .connect(let reason): reason
        case .timeout: "i/o timeout"
        case .closed(let reason): reason
        case .tooLarge: "the response is too large"
        }
    }
}
