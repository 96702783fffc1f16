import Addresses
import CommandLine
import Daemon
import Glibc
import HTTP
import NIOCore
import Polling
import Telemetry

/// The service's own pages: `/metrics` and `/health`, at a socket which the status command asks, and at addresses for whoever collects metrics.
final class BackupPages: HTTPRouter, Sendable {
    private let standing: BackupStanding
    private let lookup: InstallationLookup?
    private let group = PollingEventLoopGroup()

    init(
        _ standing: BackupStanding, _ settings: SettingsPage, sockets: [String], _ addresses: [EndpointAddress],
        _ lookup: InstallationLookup?
    )
        throws(CommandFailure)
    {
        self.standing = standing
        self.lookup = lookup
        do {
            let server = try HTTPServer.make(group: group, configuration: ServerConfiguration()) { [self] loop in
                ServerApplication(http2: HTTPOverHTTP2(router: self, loop: loop), http1: self)
            }.wait()
            for address in addresses {
                _ = try server.listen(on: .tcp(host: address.host, port: Int(address.port))).wait()
            }
            let local: HTTPServer = try HTTPServer.make(group: group, configuration: ServerConfiguration()) { [self] loop in
                ServerApplication(http2: HTTPOverHTTP2(router: self, loop: loop), http1: settings.router(before: self))
            }.wait()
            // Without the socket only the status command suffers. Files that others make meanwhile have modes of their own.
            let mask = umask(0o077)
            defer { umask(mask) }
            for socket in sockets {
                mkdir(String(socket[..<(socket.lastIndex(of: "/") ?? socket.startIndex)]), 0o700)
                _ = try? local.listen(on: .unix(path: socket, replaceExisting: true)).wait()
            }
        } catch { throw CommandFailure("--listen-metrics-urls: \(error)") }
    }

    func respond(to exchange: HTTPExchange) {
        let text = [HTTPField("content-type", "text/plain; charset=utf-8")]
        if let lookup, exchange.request.path == "/installation" {
            do { exchange.respond(status: 200, text: try lookup.record(ofPeer: exchange.request.query).text()) } catch {
                exchange.respond(status: 503, fields: text, text: error.description.onOneLine + "\n")
            }
            return
        }
        switch exchange.request.path {
        case "/metrics":
            exchange.respond(
                status: 200, fields: [HTTPField("content-type", MetricsRegistry.contentType)], body: standing.registry.render())
        case "/health", "/readyz":
            let (line, isWell) = standing.read { ($0.line, $0.problem == nil) }
            exchange.respond(status: isWell ? 200 : 503, fields: text, text: line.onOneLine + "\n")
        default: exchange.respond(status: 404, fields: text, text: "404 page not found\n")
        }
    }
}
