import Bytes
import Configuration
import HTTP
import LinuxHost
import NIOCore
import Synchronization

/// Serves a daemon's ``PendingSettings`` on its local socket.
public final class SettingsPage: Sendable {
    /// Further requests are refused while a file system hangs.
    private static let mostReads: Int = 16

    private let read: @Sendable () throws -> PendingSettings
    private let reads: Atomic<Int> = Atomic(0)

    /// - Parameter read: reads the configuration as the next start would. It may block.
    public init(read: @escaping @Sendable () throws -> PendingSettings) { self.read = read }

    public func respond(to exchange: HTTPExchange) {
        let response: EventLoopPromise<JSON?> = exchange.connection.eventLoop.makePromise()
        response.futureResult.assumeIsolated().whenSuccess { [self] json in
            reads.subtract(1, ordering: .relaxed)
            guard exchange.isOpen else { return }
            exchange.respond(
                status: json == nil ? 503 : 200, fields: [HTTPField("content-type", "application/json")],
                body: (json ?? .object([])).bytes())
        }
        guard reads.add(1, ordering: .relaxed).newValue <= Self.mostReads,
            let thread = DaemonThread.attempt("settings", { [read] in response.succeed(((try? read()) ?? .invalid).json) })
        else { return response.succeed(nil) }
        thread.detach()
    }

    /// Passes all other requests on.
    public func router(before others: any HTTPRouter) -> any HTTPRouter { Router(self, others) }

    private final class Router: HTTPRouter {
        private let page: SettingsPage
        private let others: any HTTPRouter

        init(_ page: SettingsPage, _ others: any HTTPRouter) { (self.page, self.others) = (page, others) }

        func respond(to exchange: HTTPExchange) {
            if exchange.request.path == PendingSettings.path { page.respond(to: exchange) } else { others.respond(to: exchange) }
        }
    }
}
