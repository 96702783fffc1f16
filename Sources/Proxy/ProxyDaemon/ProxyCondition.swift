import Addresses
import Configuration
import Daemon
import Enrolment
import EtcdAPI
import LinuxHost
import Synchronization
import TLS
import Telemetry

/// Who this proxy is and what is wrong with it, for the members and for systemd.
final class ProxyCondition: Sendable {
    private let identity: ProxyReport
    private let metrics: ProxyMetrics
    private let certificates: CertificateMonitor
    private let renewal: Mutex<String?> = Mutex(nil)

    init(_ configuration: ProxyConfiguration, version: String, _ metrics: ProxyMetrics, _ certificates: CertificateMonitor) {
        (self.metrics, self.certificates) = (metrics, certificates)
        let holder: Holder? = (try? CertificateDetails(file: configuration.memberSecurity.certificateFile)).flatMap {
            Holder($0.identity)
        }
        let name: String = holder.flatMap { $0.kind == .proxy ? $0.name : nil } ?? HostName.current
        var report: ProxyReport = ProxyReport()
        (report.name, report.version, report.zone) = (name.isEmpty ? "unnamed" : name, version, configuration.zone)
        report.listenURL = configuration.listenClientURLs.first?.description ?? ""
        identity = report
    }

    /// - Parameter reason: nil once the certificate needs no renewal.
    func renewalFailed(_ reason: String?) {
        renewal.withLock { $0 = reason.map { "cannot renew the certificate: " + $0.prefix(200) } }
        metrics.renewalFailed.set(reason != nil)
    }

    var renewalProblem: String? { renewal.withLock { $0 } }

    func report(unreachable: [(address: EndpointAddress, problem: String)], memberListProblem: String?) -> ProxyReport {
        var problems: [String] = certificates.summary.hasExpired ? ["a certificate has expired"] : []
        if metrics.reloadFailed.value == 1 { problems.append("the last reload failed") }
        if let renewalProblem { problems.append(renewalProblem) }
        if let memberListProblem { problems.append(memberListProblem) }
        problems += unreachable.prefix(3).map { "cannot reach \($0.address): \($0.problem.prefix(100))" }
        var report: ProxyReport = identity
        report.problem = problems.joined(separator: "; ")
        return report
    }
}
