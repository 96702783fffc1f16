import Bytes
import EtcdAPI
import EtcdJSON

/// What the proxy needs to know of a request over HTTP/1.1, or plain HTTP/2, to forward it: the JSON gateway, etcd's pages, the v2 API.
public struct HTTPRequestKind {
    /// For the gateway, that of the same procedure over gRPC.
    public private(set) var call: CallKind
    private let route: GatewayRoute?
    /// The v2 API's own refusal when read-only: 501 without a body.
    public let isV2: Bool
    /// A call of the JSON gateway, which WebSockets may carry.
    public let isGatewayCall: Bool
    private let hasQuery: Bool

    /// The reply begins before it ends, or may be endless: it is not held back.
    public var streams: Bool { call.shape != .unary }
    /// It waits for a lock, or to lead. Its member has to hear of a client that gives up.
    public var isQueue: Bool { route?.isQueue ?? false }

    /// - Parameters:
    ///   - path: As sent, without the query. Members take `%70` for `p` before they look at it.
    ///   - query: Without the question mark.
    public init(method: String, path: String, query: String, routes: [String: GatewayRoute]) {
        let path = path.withoutPercentEscapes
        let name: Substring? = Self.gatewayCall(path)
        (isV2, isGatewayCall, hasQuery) = (path.hasPrefix("/v2/") || path == "/v2", name != nil, !query.isEmpty)
        route = name.flatMap { routes[String($0)] }
        let isWrite: Bool = isGatewayCall || !["GET", "HEAD", "OPTIONS"].contains(method)
        // A long poll that breaks off may have missed something; only its client knows where it was.
        let isPoll: Bool = isV2 && (Self.has(query, "wait") || Self.has(query, "stream"))
        call =
            route.map { CallKind($0.procedure) }
            ?? CallKind(isPoll ? .stream : .unary, isWrite || isPoll ? .ifNeverProcessed : .always, write: isWrite)
    }

    /// See ``CallKind/inspecting(_:procedure:)``.
    /// - Parameter body: the whole request.
    public mutating func inspect(_ body: UnsafeRawBufferPointer) {
        guard call.dependsOnRequest, let route else { return }
        var reader: JSONReader = JSONReader(body, .first)
        var message: ByteWriter = ByteWriter(capacity: 256)
        guard (try? reader.message(route.request, into: &message)) != nil else { return }
        let inspected: CallKind = message.withBytes { call.inspecting($0, procedure: route.procedure) }
        // A gateway may find a write or another lease in the query, or in a field that the reader has skipped.
        let isAsStrict: Bool = inspected.isWrite == call.isWrite && inspected.repeats == call.repeats
        if isAsStrict || !hasQuery && reader.isAtEnd() && route.request.hasAllFields(in: body) {
            call = inspected
        }
    }

    /// "kv/range" of "/v3/kv/range"; the gateway had the prefixes /v3beta and /v3alpha before.
    public static func gatewayCall(_ path: String) -> Substring? {
        for prefix in ["/v3/", "/v3beta/", "/v3alpha/"] where path.hasPrefix(prefix) { return path.dropFirst(prefix.count) }
        return nil
    }

    /// Whether the query asks for `name` with something else than "false".
    private static func has(_ query: String, _ name: String) -> Bool {
        query.split(separator: "&").contains { $0 == "\(name)=true" || $0 == name || $0 == "\(name)=1" }
    }
}
