import Bytes
import EtcdAPI
import HTTP
import NIOCore

/// `/proxy/clients/MILLISECONDS/LIMIT`, in front of the other pages. It is served only on the socket in the data directory, which
/// only the host's administrator can open. Confined to one event loop.
final class ClientListPage: HTTPRouter {
    private static let prefix: String = "/proxy/clients/"
    private static let mostSamples: Int = 8

    private let server: HTTPServer?
    private let eventLoop: any EventLoop
    private let otherPages: any HTTPRouter
    private var openSamples: Int = 0
    private var lastSample: UInt64 = 0

    init(_ server: HTTPServer?, on eventLoop: any EventLoop, otherPages: any HTTPRouter) {
        (self.server, self.eventLoop, self.otherPages) = (server, eventLoop, otherPages)
    }

    func respond(to exchange: HTTPExchange) {
        guard exchange.request.path.hasPrefix(Self.prefix) else { return otherPages.respond(to: exchange) }
        let numbers: [UInt64] = exchange.request.path.dropFirst(Self.prefix.count).split(separator: "/").compactMap { UInt64($0) }
        guard numbers.count == 2 else { return exchange.respond(status: 400, text: "expected a duration and a limit") }
        guard let server else {
            return exchange.respond(status: 501, text: "with --mode tcp the proxy sees no requests; ss -tp lists its connections")
        }
        guard openSamples < Self.mostSamples else { return exchange.respond(status: 429, text: "too many samples at once") }
        let duration: Duration = min(.milliseconds(numbers[0]), ActivityRequest.longestSample)
        let limit: Int = Int(min(numbers[1], ActivityRequest.largestLimit))
        (openSamples, lastSample) = (openSamples + 1, lastSample + 1)
        server.sampleClients(lastSample, for: duration, limit: limit).hop(to: eventLoop).assumeIsolated().whenComplete { [self] in
            openSamples -= 1
            guard case .success(let loops) = $0 else { return exchange.respond(status: 503, text: "the proxy is stopping") }
            let rows: [ClientRow] = ClientRow.busiest(loops.flatMap(\.rows), limit: limit)
            let report: JSON = .fields([
                "connections": .count(loops.reduce(0) { $0 + $1.count }),
                "clients": .array(rows.map { $0.json(seconds: duration / .seconds(1)) }),
            ])
            exchange.respond(status: 200, fields: [HTTPField("content-type", "application/json")], body: report.bytes())
        }
    }
}
