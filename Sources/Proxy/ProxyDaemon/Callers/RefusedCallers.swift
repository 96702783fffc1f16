import HTTP
import Host
import LinuxHost
import Synchronization
import Telemetry

/// The callers whose requests the proxy has refused lately, for its status and its log.
final class RefusedCallers: Sendable {
    private static let mostCallers: Int = 16
    private static let memory: Instant.Span = .seconds(600)

    private let expiries: Mutex<[String: Instant]> = Mutex([:])
    private let pace = LinePace(lines: mostCallers, every: .seconds(60))
    private let metrics: ProxyMetrics
    private let log: Log

    init(_ metrics: ProxyMetrics, _ log: Log) {
        self.metrics = metrics
        self.log = log
    }

    /// For example "the account nobody".
    var current: [String] {
        let now: Instant = SystemClock.now()
        return expiries.withLock { $0.filter { $0.value > now }.keys.sorted() }
    }

    var warning: String? {
        let callers: [String] = current
        return callers.isEmpty ? nil : "refused \(callers.joined(separator: " and ")): see quorate proxy allow --help"
    }

    func note(_ refusal: ClientAccess.Refusal) {
        guard let caller = refusal.caller else { return }
        metrics.requestsRefused.increment()
        let now: Instant = SystemClock.now()
        let isNew: Bool = expiries.withLock { expiries in
            let earlier: Instant? = expiries.updateValue(now + Self.memory, forKey: caller)
            if expiries.count > Self.mostCallers, let oldest = expiries.min(by: { $0.value < $1.value }) {
                expiries[oldest.key] = nil
            }
            return earlier.map { $0 <= now } ?? true
        }
        if isNew, pace.next() != nil { log.warn("refused a client", ["reason": .string(refusal.message)]) }
    }

    /// The operator has changed who is allowed. Those that are still refused return with their next request.
    func forget() { expiries.withLock { $0 = [:] } }
}
