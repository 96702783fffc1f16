import Configuration
import Daemon
import GRPC
import Glibc
import HTTP
import NIOCore
import Synchronization
import Telemetry

/// The listeners for the proxy's own pages: `--listen-metrics-urls`, and a socket in the data directory that the status command asks.
final class ProxyListeners: Sendable {
    private let servers = Mutex<[HTTPServer]>([])
    private let endpoints = Mutex<[ServerEndpoint]>([])

    func openPages(
        _ group: any EventLoopGroup, _ source: PageSource, _ settings: SettingsPage, _ clientServer: HTTPServer?,
        _ running: RunningSettings<ProxyConfiguration>,
        _ clients: ListenerTLS, _ plan: ListenerPlan, _ log: Log
    ) throws {
        let configuration: ProxyConfiguration = running.current
        let pages: @Sendable (ServerLoop) -> ProxyPages = {
            ProxyPages(eventLoop: $0.eventLoop, source: source, isOwnListener: true)
        }
        let made = try makeServer(group, pages)
        for (url, address) in plan.addresses(of: "metrics") {
            var options = ListenOptions()
            try clients.secure(&options, url)
            let endpoint = try made.listen(on: address, options).wait()
            endpoints.withLock { $0.append(endpoint) }
            log.info("serving metrics and health endpoints", ["address": .string(url.description)])
        }
        let local = try makeServer(group) {
            ClientListPage(
                clientServer, on: $0.eventLoop, otherPages: AllowedUsersPage(running, before: settings.router(before: pages($0))))
        }
        openSocket(local, configuration.dataDirectory, log)
    }

    private func makeServer(_ group: any EventLoopGroup, _ makeRouter: @escaping @Sendable (ServerLoop) -> any HTTPRouter) throws
        -> HTTPServer
    {
        let server = try HTTPServer.make(group: group, configuration: ServerConfiguration()) { loop in
            let router = makeRouter(loop)
            return ServerApplication(http2: GRPCDispatcher(router: NoProcedures(), http: router, loop: loop), http1: router)
        }.wait()
        servers.withLock { $0.append(server) }
        return server
    }

    /// Without it only the status command suffers, so that is no reason not to start.
    private func openSocket(_ server: HTTPServer, _ directory: String, _ log: Log) {
        guard !directory.isEmpty else { return }
        let path = ProxyConfiguration.statusSocket(in: directory)
        if mkdir(directory, 0o700) != 0, errno != EEXIST {
            return log.warn(
                "failed to create the data directory",
                ["data-dir": .string(directory), "error": .string(String(cString: strerror(errno)))])
        }
        do {
            // The mask is the process's own; no other thread makes files at this point of the start.
            let mask = umask(0o077)
            defer { umask(mask) }
            let endpoint = try server.listen(on: .unix(path: path, replaceExisting: true)).wait()
            endpoints.withLock { $0.append(endpoint) }
        } catch {
            log.warn("failed to create the status socket", ["path": .string(path), "error": .error(error)])
        }
    }

    func close() {
        for endpoint in endpoints.withLock({ $0 }) { try? endpoint.close().wait() }
        for server in servers.withLock({ $0 }) { try? server.drain(deadline: .milliseconds(50)).wait() }
    }
}

/// A router without procedures: the pages' listeners serve no gRPC.
private final class NoProcedures: GRPCRouter {
    let methods = GRPCMethodTable([])
    func handler(for method: Int, stream: GRPCStream) -> (any GRPCStreamHandler)? { nil }
    func readCompleted() {}
}
