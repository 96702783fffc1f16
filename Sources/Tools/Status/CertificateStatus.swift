import Bytes
import Daemon
import LinuxHost
import LocalHost
import Telemetry

extension ExpirySummary {
    private static var now: Int64 { SystemClock.wallSeconds() }

    /// From the metrics of a member or a proxy.
    init(_ metrics: MetricsPage, now: Int64 = Self.now) {
        let samples = ["server", "proxy"].flatMap {
            metrics.values("quorate_\($0)_certificate_expiry_timestamp_seconds", label: "use")
        }
        self.init(
            samples.compactMap { sample in Int64(exactly: sample.value).map { Entry(use: sample.label, notAfter: $0) } }, now: now
        )
    }

    /// From a proxy's `/proxy/endpoints`.
    init(_ document: JSON, now: Int64 = Self.now) {
        var entries: [Entry] = []
        if case .array(let certificates)? = document["certificates"] {
            for certificate in certificates {
                guard let use = certificate["use"]?.string, case .integer(let time)? = certificate["not_after"] else { continue }
                entries.append(Entry(use: use.onOneLine, notAfter: Int64(clamping: time)))
            }
        }
        self.init(entries, now: now)
    }
}

extension LocalPages.Problem {
    /// The daemon responded, but its expired certificate failed the handshake.
    /// - Parameter usesDaemonCertificate: The request presented the daemon's own certificate, so its rejection counts too.
    func isExpiredCertificate(usesDaemonCertificate: Bool) -> Bool {
        reason.contains("certificate has expired") || (usesDaemonCertificate && reason.contains("expired certificate"))
    }
}
