import HTTP
import Polling

/// Serves HTTP while a command runs.
final class TemporaryServer {
    private final class Router: HTTPRouter {
        private let handler: (HTTPExchange) -> Void

        init(_ handler: @escaping (HTTPExchange) -> Void) { self.handler = handler }

        func respond(to exchange: HTTPExchange) { handler(exchange) }
    }

    private let group = PollingEventLoopGroup(name: "listener")
    private var server: HTTPServer?
    private var endpoint: ServerEndpoint?

    init(
        host: String, port: UInt16, _ options: ListenOptions = ListenOptions(),
        handler: @escaping @Sendable (HTTPExchange) -> Void
    )
        throws
    {
        server = try HTTPServer.make(group: group, configuration: ServerConfiguration(), gate: ConnectionGate(limit: 512)) {
            loop in
            let router = Router(handler)
            var application = ServerApplication(http2: HTTPOverHTTP2(router: router, loop: loop), http1: router)
            application.restricted = router
            return application
        }.wait()
        endpoint = try server?.listen(on: .tcp(host: host, port: Int(port)), options).wait()
    }

    deinit { try? group.syncShutdownGracefully() }

    /// The port is free afterwards.
    func close() {
        try? endpoint.take()?.close().wait()
        try? server.take()?.drain(deadline: .zero).wait()
    }
}
