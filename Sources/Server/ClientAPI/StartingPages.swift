import EtcdAPI
import GRPC
import HTTP

/// What a process answers whose member is still being opened: that it lives, for whoever would end it otherwise, and that it serves
/// nothing yet.
public final class StartingPages: HTTPRouter {
    /// Returns why the member serves nothing; nil while it is merely starting.
    public typealias Reason = @Sendable () -> String?

    private static let starting: String = "the member is starting"

    private let extraRoute: (HTTPRequest) -> String?
    private let reason: Reason

    private init(_ extraRoute: @escaping (HTTPRequest) -> String?, _ reason: @escaping Reason) {
        (self.extraRoute, self.reason) = (extraRoute, reason)
    }

    /// - Parameter extraRoute: returns the body of a response if it serves the request.
    public static func application(
        _ loop: ServerLoop, _ extraRoute: @escaping (HTTPRequest) -> String? = { _ in nil }, reason: @escaping Reason = { nil }
    ) -> ServerApplication {
        let pages = StartingPages(extraRoute, reason)
        return ServerApplication(http2: GRPCDispatcher(router: NoMemberYet(reason), http: pages, loop: loop), http1: pages)
    }

    public func respond(to exchange: HTTPExchange) {
        let (request, fields) = (exchange.request, HTTPField.plainText)
        if let body = extraRoute(request) { return exchange.respond(status: 200, text: body) }
        let reason: String = reason() ?? Self.starting
        switch request.path {
        case "/livez" where request.method == "GET", "/livez/serializable_read" where request.method == "GET":
            exchange.respond(status: 200, fields: fields, text: "ok\n")
        case "/health" where request.method == "GET":
            let isAlive = HealthQuery(request.query).values("serializable").first == "true"
            exchange.respond(
                status: isAlive ? 200 : 503, fields: fields,
                text: HealthAnswer.text(reason: isAlive ? nil : reason))
        default: exchange.respond(status: 503, fields: fields, text: reason + "\n")
        }
    }

    /// Refuses every call in a way that clients take as a reason to ask another member, or again.
    private final class NoMemberYet: GRPCRouter {
        let methods = Procedure.methodTable
        private let reason: Reason

        init(_ reason: @escaping Reason) { self.reason = reason }

        func handler(for method: Int, stream: GRPCStream) -> (any GRPCStreamHandler)? {
            stream.finish(GRPCStatus(.unavailable, "quorate: " + (reason() ?? StartingPages.starting)))
            return nil
        }

        func readCompleted() {}
    }
}
