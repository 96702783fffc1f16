import Bytes
import EtcdJSON
import GRPC
import HTTP
import NIOCore

/// etcd's JSON gateway: POST of a message to `/v3/…` is a call of the procedure there, answered by the same handlers as over gRPC. One per event loop.
///
/// What it answers is grpc-gateway's: its first version with etcd 3.5, its second from 3.6 on.
public final class JSONGateway {
    private let dispatcher: GRPCDispatcher
    let style: GatewayStyle
    private lazy var routes = GatewayRoute.all()

    public init(_ dispatcher: GRPCDispatcher, behavesAsMinor: Int) {
        self.dispatcher = dispatcher
        style = GatewayStyle(isFirstVersion: behavesAsMinor < 6)
    }

    /// What follows the version in a path of the gateway's; nil for other paths.
    private static func name(in path: String) -> Substring? {
        for prefix in ["/v3/", "/v3beta/"] where path.hasPrefix(prefix) { return path.dropFirst(prefix.count) }
        return nil
    }

    public static func serves(_ path: String) -> Bool { name(in: path) != nil }

    /// The client may go on sending while it is answered.
    public func takesBodyInPieces(_ request: HTTPRequest) -> Bool {
        Self.name(in: request.path).flatMap { routes[String($0)] }?.takesManyMessages ?? false
    }

    /// `fields`: to go with every answer.
    public func respond(to exchange: HTTPExchange, fields: [HTTPField]) {
        let request = exchange.request
        guard let name = Self.name(in: request.path), let route = routes[String(name)] else {
            return style.refuse(exchange, status: 404, fields, GRPCStatus(.notFound, "Not Found"))
        }
        if GatewaySocket.isAsked(for: request) {
            let request = GatewaySocket.withToken(request)
            return GatewaySocket.begin(exchange, fields) { [self] output in
                GatewayCall(route, output, exchange.connection, request, dispatcher, style)
            }
        }
        guard request.method == "POST" else {
            return style.refuse(exchange, status: 405, fields, GRPCStatus(.unimplemented, "Method Not Allowed"))
        }
        let output = ExchangeOutput(exchange, fields)
        let call = GatewayCall(route, output, exchange.connection, request, dispatcher, style)
        exchange.onCancel = { call.clientLeft() }
        exchange.onWritable = { call.drained() }
        exchange.needsItsClient = route.isQueue || route.procedure == .electionObserve
        if route.takesManyMessages {
            exchange.bodyMayPause = true
            exchange.onBody = { piece in
                guard let piece else { return call.endInput() }
                piece.withUnsafeReadableBytes { call.take($0) }
            }
        } else {
            request.body.withUnsafeBytes { call.take(whole: $0) }
        }
    }
}

/// How errors are written.
struct GatewayStyle {
    let isFirstVersion: Bool

    func body(_ status: GRPCStatus) -> [UInt8] {
        var fields = [JSON.Field("code", .integer(UInt64(status.code.rawValue))), JSON.Field("message", .string(status.message))]
        if isFirstVersion { fields.insert(JSON.Field("error", .string(status.message)), at: 0) }
        return JSON.object(fields).bytes(escaping: isFirstVersion ? .go : .minimal)
    }

    /// The last line of a stream that fails.
    func line(_ status: GRPCStatus) -> [UInt8] {
        let fields =
            isFirstVersion
            ? [
                JSON.Field("grpc_code", .integer(UInt64(status.code.rawValue))),
                JSON.Field("http_code", .integer(UInt64(Self.httpStatus(of: status.code)))),
                JSON.Field("message", .string(status.message)), JSON.Field("http_status", .string(Self.reason(of: status.code))),
            ]
            : [JSON.Field("code", .integer(UInt64(status.code.rawValue))), JSON.Field("message", .string(status.message))]
        return JSON.object([JSON.Field("error", .object(fields))]).bytes(escaping: .minimal)
    }

    /// A request that reaches no procedure. `status` is what the first version answered, as plain text.
    func refuse(_ exchange: HTTPExchange, status: Int, _ fields: [HTTPField], _ reason: GRPCStatus) {
        guard isFirstVersion else {
            let json = [HTTPField("content-type", "application/json")]
            return exchange.respond(status: Self.httpStatus(of: reason.code), fields: json + fields, body: body(reason))
        }
        exchange.refuse(status, reason.message, fields: fields)
    }

    /// As `runtime.HTTPStatusFromCode` has it.
    static func httpStatus(of code: GRPCCode) -> Int {
        switch code {
        case .ok: 200
        case .cancelled: 499
        case .invalidArgument, .failedPrecondition, .outOfRange: 400
        case .deadlineExceeded: 504
        case .notFound: 404
        case .alreadyExists, .aborted: 409
        case .permissionDenied: 403
        case .unauthenticated: 401
        case .resourceExhausted: 429
        case .unimplemented: 501
        case .unavailable: 503
        default: 500
        }
    }

    private static func reason(of code: GRPCCode) -> String {
        switch httpStatus(of: code) {
        case 400: "Bad Request"
        case 401: "Unauthorized"
        case 403: "Forbidden"
        case 404: "Not Found"
        case 409: "Conflict"
        case 429: "Too Many Requests"
        case 501: "Not Implemented"
        case 503: "Service Unavailable"
        case 504: "Gateway Timeout"
        default: "Internal Server Error"
        }
    }
}
