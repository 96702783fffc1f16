import Bytes
import Glibc
import HTTP
import NIOCore
import TLS

/// The connections to one service, and what all requests share. Confined to its event loop.
final class StorageClient {
    let eventLoop: any EventLoop
    let settings: ServiceSettings
    private let security: TLSClientContext?
    private let pool = HTTP1Pool<ConnectAddress>(maximumIdle: .max)
    private var running: [Int: StorageExchange] = [:]
    /// Seconds by which the server's clock is ahead of this host's, once a signature has failed for it.
    private var clockDifference: Int64 = 0
    private(set) var route: ServiceRoute

    private static let connectTimeout = Duration.seconds(10)

    init(_ settings: ServiceSettings, _ security: TLSClientContext?, _ eventLoop: any EventLoop) {
        self.settings = settings
        self.security = security
        self.eventLoop = eventLoop
        route = settings.route
    }

    // MARK: Requests

    func begin(
        _ request: StorageRequest, as credentials: StorageCredentials?, id: Int,
        _ done: @escaping (Result<HTTPResponse, ObjectStorageProblem>) -> Void
    ) {
        eventLoop.assertInEventLoop()
        let exchange = StorageExchange(self, request, credentials) { [self] result in
            running[id] = nil
            done(result)
        }
        running[id] = exchange
        exchange.begin()
    }

    func cancel(_ id: Int) { running[id]?.cancel() }

    func close() {
        for exchange in running.values { exchange.cancel() }
        pool.close(includingBusy: true)
    }

    /// The proxy that gets plain HTTP requests. HTTPS goes through a tunnel instead.
    private var forwardProxy: HTTPProxy? { route.address.isSecure ? nil : route.proxy }

    func target(_ request: StorageRequest) -> String {
        (forwardProxy == nil ? "" : "http://\(route.address.host)") + path(request)
            + (request.query.isEmpty ? "" : "?\(request.query)")
    }

    func fields(_ request: StorageRequest, signedWith credentials: StorageCredentials?) -> [HTTPField] {
        var fields = request.fields + [HTTPField("host", route.address.host)]
        if let credentials {
            let now = StorageTime(seconds: Int64(time(nil)) + clockDifference)
            fields = RequestSignature(credentials: credentials, region: route.region, time: now, service: settings.signingName)
                .sign(
                    method: request.method, path: path(request), query: request.query, fields: fields, bodyHash: request.bodyHash)
        }
        // The proxy removes this field, so the signature must not cover it.
        return fields + (forwardProxy?.authorization.map { [HTTPField("proxy-authorization", $0)] } ?? [])
    }

    /// Sends all further requests to the bucket's region. False if there is no route to it.
    func move(to region: String) -> Bool {
        guard let moved = settings.routeInRegion(region) else { return false }
        route = moved
        return true
    }

    private func path(_ request: StorageRequest) -> String {
        let path = route.address.path
        // A bucket with a host of its own is the path's root.
        guard !request.key.isEmpty || path.isEmpty else { return path }
        return "\(path)/\(PercentEncoding.encode(request.key, keepingSlashes: true))"
    }

    /// False if the server's `Date` field is missing or malformed.
    func adjustClock(to httpDate: String) -> Bool {
        guard let theirs = StorageTime(httpDate: httpDate) else { return false }
        clockDifference = theirs.seconds - Int64(time(nil))
        return true
    }

    // MARK: Connections

    /// An idle connection, or a new one.
    func connection() -> HTTP1ClientConnection {
        let (proxy, bucket) = (route.proxy, route.address)
        let server = proxy?.address ?? bucket.connect
        if let idle = pool.takeIdle(to: server) { return idle }
        let connection = HTTP1ClientConnection(to: server, on: eventLoop, within: Self.connectTimeout) { [security] channel in
            guard let security, case .tcp(let host, _) = bucket.connect else { return }
            let pipeline = channel.pipeline.syncOperations
            if let proxy, proxy.isSecure { try pipeline.addHandler(security.makeHandler(host: proxy.host)) }
            guard bucket.isSecure else { return }
            if let proxy { try pipeline.addHandler(ProxyTunnel(through: proxy, to: bucket.connect)) }
            try pipeline.addHandler(security.makeHandler(host: host))
        }
        return pool.add(connection, to: server)
    }
}
