import LinuxHost
import NIOCore
import Synchronization
import TLS
import Telemetry

/// Follows the certificates that a daemon uses, and reports their expiry in a metric, the log and ``summary``.
public final class CertificateMonitor: Sendable {
    private static let interval: TimeAmount = .seconds(5)

    private let entries: Mutex<[ExpirySummary.Entry]> = Mutex([])
    private let warnings: Mutex<ExpiryWarnings> = Mutex(ExpiryWarnings())
    private let isChecking: Atomic<Bool> = Atomic(false)

    public init() {}

    /// As of the last check.
    public var current: [ExpirySummary.Entry] { entries.withLock { $0 } }
    public var summary: ExpirySummary { ExpirySummary(current, now: Self.now) }

    /// Checks at once, and then periodically on `pool`, because a file system may block. Without sources there is no timer.
    public func start(
        _ sources: [CertificateSource], _ metric: GaugeFamily, _ log: Log, on eventLoop: any EventLoop, pool: WorkerPool
    ) {
        guard !sources.isEmpty else { return }
        check(sources, metric, log)
        eventLoop.scheduleRepeatedTask(initialDelay: Self.interval, delay: Self.interval) { [self] _ in
            guard !isChecking.exchange(true, ordering: .relaxed) else { return }
            pool.submit { [self] isActive in
                if isActive { check(sources, metric, log) }
                isChecking.store(false, ordering: .relaxed)
            }
        }
    }

    private static var now: Int64 { SystemClock.wallSeconds() }

    private func check(_ sources: [CertificateSource], _ metric: GaugeFamily, _ log: Log) {
        let (certificates, now) = (sources.flatMap { $0.certificates() }, Self.now)
        entries.withLock { $0 = certificates.map { ExpirySummary.Entry(use: $0.use, notAfter: $0.dates.notAfter) } }
        for certificate in certificates { metric.labelled(certificate.use).set(certificate.dates.notAfter) }
        metric.show(only: Set(certificates.map(\.use)))
        for warning in warnings.withLock({ $0.due(certificates, now: now) }) {
            switch warning {
            case .expiresSoon(let certificate): log.warn("certificate expires soon", Self.fields(certificate, now))
            case .expired(let certificate):
                log.error("certificate has expired; new TLS connections fail", Self.fields(certificate, now))
            }
        }
    }

    private static func fields(_ certificate: CertificateInUse, _ now: Int64) -> KeyValuePairs<String, LogValue> {
        [
            "use": .string(certificate.use), "file": .string(certificate.file),
            "validity": .string(ExpirySummary.text(notAfter: certificate.dates.notAfter, now: now)),
        ]
    }
}
