import Bytes
import Daemon
import LinuxHost
import LocalHost
import MemberControl
import Telemetry

extension ExpirySummary {
    private static var now: Int64 { SystemClock.wallSeconds() }

    init(_ summary: MemberSummary) { self.init(summary.certificates.map(Entry.init), now: Self.now) }

    /// The first few to expire; `cert list` has all.
    static func warnings(ofClients expiries: [String: Int64], now: Int64 = Self.now) -> [String] {
        let listed: [String] = expiries.sorted { ($0.value, $0.key) < ($1.value, $1.key) }.prefix(5).map {
            "WARNING: the certificate of client \"\($0)\" \(text(notAfter: $1, now: now))"
        }
        return listed + (expiries.count > listed.count ? ["and \(expiries.count - listed.count) more"] : [])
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
