import Addresses
import Bytes
import Configuration
import Enrolment
import LinuxHost
import Synchronization
import TLS
import Telemetry

/// Renews the certificate from `quorate join` by presenting it to a member.
final class ProxyRenewal: Sendable {
    /// The members may be replacing their CA.
    private static let longestPause: Int64 = 60

    private let credentials: ProxyCredentials
    private let health: HealthShell
    private let condition: ProxyCondition
    private let log: Log
    /// Seconds until the next attempt while the certificate is not valid. It doubles up to a minute.
    private let urgentPause: Atomic<Int64> = Atomic(1)

    private init(credentials: ProxyCredentials, health: HealthShell, condition: ProxyCondition, log: Log) {
        self.credentials = credentials
        self.health = health
        self.condition = condition
        self.log = log
    }

    static func start(_ configuration: ProxyConfiguration, _ health: HealthShell, _ condition: ProxyCondition, _ log: Log) {
        guard configuration.renewsCertificate else { return }
        let files = configuration.memberSecurity
        let credentials = ProxyCredentials(
            certificateFile: files.certificateFile, keyFile: files.keyFile, bundleFile: files.trustedAuthorityFile)
        RenewalThread.start(ProxyRenewal(credentials: credentials, health: health, condition: condition, log: log).run)
    }

    /// Returns the seconds until the next check.
    @Sendable private func run() -> Int64 {
        // An unreadable file is soon tried again, which costs the members nothing.
        var pause: Int64 = 5
        do {
            let current = try CertificateDetails(file: credentials.certificateFile)
            pause = Self.longestPause
            let now = SystemClock.wallSeconds()
            let isValid: Bool = current.dates.problem(at: now) == nil
            if isValid { urgentPause.store(1, ordering: .relaxed) }
            guard !isValid || now >= RenewalRule.due(current) || isSuperseded(current) else {
                condition.renewalFailed(nil)
                return min(pause, (current.notAfter - current.notBefore) / 20, RenewalRule.due(current) - now)
            }
            // Random, so that a fleet that was refused together does not retry together.
            var longest = min(now < RenewalRule.due(current) ? pause : 600, (current.notAfter - current.notBefore) / 20)
            if !isValid {
                longest = min(60, 2 * urgentPause.load(ordering: .relaxed))
                urgentPause.store(longest, ordering: .relaxed)
            }
            pause = longest / 2 + Int64(SystemRandom.number() % UInt64(max(1, longest / 2)))
            let new = try credentials.install(request())
            condition.renewalFailed(nil)
            health.credentialsChanged()
            log.info(
                "renewed a certificate",
                ["path": .string(credentials.certificateFile), "expires": .string(CalendarTime(seconds: new.notAfter).rfc3339)])
        } catch {
            condition.renewalFailed("\(error)")
            log.warn("failed to renew a certificate", ["path": .string(credentials.certificateFile), "error": .error(error)])
        }
        return pause
    }

    /// Whether a member offers certificates from a new CA. Asking costs a handshake, so one member is asked, unless heartbeats rule it out.
    private func isSuperseded(_ certificate: CertificateDetails) -> Bool {
        let issuers: [String?] = ((try? CertificateDetails.all(inFile: credentials.bundleFile)) ?? [])
            .filter(certificate.isSigned).map { Rotation.fingerprint($0.publicKeyHash) }
        guard
            let endpoint = try? health.successorAuthorities().wait().filter({ !issuers.contains($0.fingerprint) })
                .randomElement(),
            let json = try? EnrolmentClient(credentials.settings, timeout: .seconds(5)).send(.authorities, to: endpoint.address)
        else { return false }
        return CertificateDetails.all(in: json.text(of: "ca")).contains {
            Rotation.fingerprint($0.publicKeyHash) == json.text(of: "successor") && !certificate.isSigned(by: $0)
        }
    }

    private func request() throws -> ProxyGrant {
        let client = try EnrolmentClient(credentials.settings)
        let endpoints = try health.overview().wait().endpoints.shuffled()
        var problems: [String] = []
        for endpoint in endpoints.filter({ $0.standing == .serving }) + endpoints.filter({ $0.standing != .serving }) {
            do { return ProxyGrant(try client.send(.renew, to: endpoint.address)) } catch { problems.append(error.description) }
        }
        throw EnrolmentError(problems.isEmpty ? "no member is known" : problems.joined(separator: "; "))
    }
}
