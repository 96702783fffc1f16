import HTTP
import LinuxHost
import NIOCore
import Synchronization
import TLS
import Telemetry

/// Reports clients' certificates that are about to expire, in a metric and the log. One for all event loops.
public final class ClientCertificateMonitor: Sendable {
    private static let interval: TimeAmount = .seconds(5)

    private let certificates: Mutex<ClientCertificates> = Mutex(ClientCertificates())
    private let warnings: Mutex<ExpiryWarnings> = Mutex(ExpiryWarnings())
    private let isStarted: Atomic<Bool> = Atomic(false)
    private let ignored: Set<String>
    private let log: Log

    /// - Parameters:
    ///   - prefix: of the metric's name, as in `quorate_server`.
    ///   - ignored: organizations whose certificates renew themselves. Their connections outlast them.
    public init(_ registry: MetricsRegistry, prefix: String, ignoring ignored: Set<String>, _ log: Log) {
        (self.ignored, self.log) = (ignored, log)
        registry.gauges(
            "\(prefix)_expiring_client_certificate_timestamp_seconds",
            "Expiry of each client's certificate that is in use and in its last 30 days, or the last third of its lifetime.",
            labels: ["name"]
        ) { [self] in expiring.map { ([$0.name], Double($0.dates.notAfter)) } }
    }

    /// Of the certificates that are about to expire, in Unix seconds by name.
    public var expiries: [String: Int64] { Dictionary(expiring.map { ($0.name, $0.dates.notAfter) }, uniquingKeysWith: min) }

    private var expiring: [ClientCertificates.Presented] { certificates.withLock { $0.expiring(now: SystemClock.wallSeconds()) } }

    /// For ``ServerConfiguration/onIdentified``.
    @Sendable public func add(_ connection: ConnectionInfo, closed: EventLoopFuture<Void>) {
        guard let identity = connection.identity as? TLSPeerIdentity, let dates = identity.dates,
            !ignored.contains(identity.organization)
        else { return }
        let name: String = identity.commonName.isEmpty ? connection.host : String(identity.commonName.unicodeScalars.prefix(64))
        let presented: ClientCertificates.Presented = .init(name: name, host: connection.host, dates: dates)
        guard certificates.withLock({ $0.opened(presented, now: SystemClock.wallSeconds()) }) else { return }
        closed.whenComplete { [self] _ in certificates.withLock { $0.closed(presented, now: SystemClock.wallSeconds()) } }
        // A daemon without such clients needs no timer.
        guard !isStarted.exchange(true, ordering: .relaxed) else { return }
        connection.eventLoop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] _ in warn() }
    }

    private func warn() {
        let (found, now): ([ClientCertificates.Presented], Int64) = (expiring, SystemClock.wallSeconds())
        let inUse: [CertificateInUse] = found.map { CertificateInUse(use: $0.name, file: "", dates: $0.dates) }
        for warning in warnings.withLock({ $0.due(inUse, now: now) }) {
            switch warning {
            case .expiresSoon(let certificate), .expired(let certificate):
                log.warn(
                    "a client's certificate needs renewal",
                    [
                        "name": .string(certificate.use),
                        "remote-host": .string(found.first { $0.name == certificate.use }?.host ?? ""),
                        "validity": .string(ExpirySummary.text(notAfter: certificate.dates.notAfter, now: now)),
                    ])
            }
        }
    }
}
