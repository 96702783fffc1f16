import Activity
import Configuration
import Daemon
import Enrolment
import EtcdAPI
import Telemetry

/// Where the parts of a member report what they do.
struct Instruments: Sendable {
    let version: BuildVersion
    let log: Log
    let registry: MetricsRegistry = MetricsRegistry()
    let metrics: MemberMetrics
    let activity: ActivityHub
    let certificates: CertificateMonitor = CertificateMonitor()
    let clientCertificates: ClientCertificateMonitor

    init(_ configuration: MemberConfiguration, version: BuildVersion, log: Log) {
        (self.version, self.log) = (version, log)
        metrics = MemberMetrics(
            registry, etcdVersion: configuration.compatibilityVersion.etcdVersion, version: version.version,
            methods: Procedure.allCases.map { GRPCMethod($0.service, $0.method, GRPCMethod.Kind($0.kind)) },
            grpcShards: MemberDaemon.loopCount + 1, extensive: configuration.metrics == .extensive)
        activity = ActivityHub(
            slowRequests: SlowRequests(log, limit: configuration.warningUnaryRequestDuration), audit: AuditLog(registry, log),
            tracer: TraceExporter(configuration.tracing, version: version.version, registry, log),
            fleet: ProxyFleet(version: version.version, registry))
        clientCertificates = ClientCertificateMonitor(
            registry, prefix: "quorate_server", ignoring: [Holder.memberOrganization, ProxyCredentials.organization], log)
    }
}
