import Addresses
import Bytes
import Configuration
import Enrolment
import LinuxHost
import Synchronization
import TLS
import Telemetry

/// Reissues the member's own certificates from the CAs in its `pki-dir`. Needs no other member.
public struct MemberRenewal: Sendable {
    private static let failures: LinePace = LinePace(every: .seconds(3_600))
    private static let recordFailures: LinePace = LinePace(every: .seconds(3_600))
    /// Keeps a renewal that has read the old CA from overwriting the certificate of a rotation.
    private static let issuing: Mutex<Void> = Mutex(())
    /// What the last check found in order. OpenSSL takes milliseconds to parse each file, which shows in an idle member's CPU time.
    private static let checked: Mutex<[PKIDirectory.Use: Checked]> = Mutex([:])

    private struct Checked {
        let files: [FileFingerprint]
        let certificate: CertificateDetails
        let issuer: CertificateDetails
    }

    private let configuration: MemberConfiguration
    private let log: Log

    /// Renews what is due, before the listeners load the files, and then keeps checking.
    public static func start(_ configuration: MemberConfiguration, _ log: Log) {
        let renewal = MemberRenewal(configuration: configuration, log: log)
        guard !renewal.uses.isEmpty else { return }
        RenewalThread.start(after: renewal.run(), renewal.run)
    }

    /// For a change of the CAs.
    static func renewNow(_ configuration: MemberConfiguration, _ log: Log) throws {
        let renewal = MemberRenewal(configuration: configuration, log: log)
        try issuing.withLock { _ in try renewal.uses.forEach(renewal.renewIfDue) }
    }

    private var pki: PKIDirectory { PKIDirectory(configuration.pkiDirectory) }

    /// Also those that no setting names in this spelling: commands and the backup service use them too.
    private var uses: [PKIDirectory.Use] {
        guard !configuration.pkiDirectory.isEmpty else { return [] }
        let client = configuration.clientSecurity
        let files = [client.certificateFile, client.clientCertificateFile, configuration.peerSecurity.certificateFile]
        return PKIDirectory.Use.allCases.filter {
            files.contains(pki.certificateFile($0)) || pki.issuesCertificates && PrivateFile.exists(pki.certificateFile($0))
        }
    }

    /// Returns the seconds until the next check.
    @Sendable private func run() -> Int64 {
        let interval: Int64 = max(1, min(60, configuration.certificateLifetime / 20))
        do { try recordRun(seconds: 2 * interval) } catch {
            if Self.recordFailures.next() != nil { log.warn("failed to record that the member runs", ["error": .error(error)]) }
        }
        for use in uses {
            do { try Self.issuing.withLock { _ in try renewIfDue(use) } } catch {
                guard Self.failures.next() != nil else { continue }
                log.warn("failed to renew a certificate", ["path": .string(pki.certificateFile(use)), "error": .error(error)])
            }
        }
        return interval
    }

    private func recordRun(seconds: Int64) throws {
        guard pki.issuesCertificates else { return }
        let now: Int64 = SystemClock.wallSeconds()
        let certificate = uses.lazy.compactMap { try? CertificateDetails(file: pki.certificateFile($0)) }.first
        var record: OutageRecord? = OutageRecord(file: pki.outagesFile)
        // Earlier releases keep no record. One that had run until its certificate was due would have renewed it.
        if let certificate, certificate.notBefore > record?.runsUntil ?? 0 {
            record = OutageRecord(runsUntil: max(certificate.notBefore, min(now, RenewalRule.due(certificate) + seconds)))
        }
        var advanced: OutageRecord = record ?? OutageRecord(runsUntil: now)
        advanced.advance(to: now, seconds: seconds)
        try advanced.write(to: pki.outagesFile)
    }

    private func renewIfDue(_ use: PKIDirectory.Use) throws {
        let (lifetime, required) = (configuration.certificateLifetime, hosts(use))
        let files: [FileFingerprint] = FileFingerprint.all([
            pki.certificateFile(use), pki.bundleFile(use.authority), pki.keyFile(use.authority), pki.chainFile, pki.rotationFile,
        ])
        if let last = Self.checked.withLock({ $0[use] }), last.files == files, case let now = SystemClock.wallSeconds(),
            last.issuer.notBefore <= now,
            RenewalRule.reason(toReissue: last.certificate, issuer: last.issuer, hosts: required, lifetime: lifetime, now: now)
                == nil
        {
            return
        }
        if try pki.backdateAuthority(use.authority, now: SystemClock.wallSeconds()) {
            log.warn(
                "reissued a CA certificate that was not valid yet: this host's clock is behind, or was ahead",
                ["path": .string(pki.bundleFile(use.authority))])
        }
        let stored: [CertificateDetails] = (try? CertificateDetails.all(inFile: pki.certificateFile(use))) ?? []
        let (old, signer) = (stored.first, try pki.authority(use.authority))
        var reason = "it is missing or unreadable"
        if let old {
            let now = SystemClock.wallSeconds()
            let due = RenewalRule.reason(
                toReissue: old, issuer: signer.certificate, hosts: required, lifetime: lifetime, now: now)
            guard try due != nil || !stored.dropFirst().elementsEqual(pki.intermediates(for: use)) else {
                let result: Checked = Checked(files: files, certificate: old, issuer: signer.certificate)
                return Self.checked.withLock { $0[use] = FileFingerprint.haveSettled(files) ? result : nil }
            }
            reason = due ?? "its chain has changed"
        }
        let kept = old.map { $0.identity.dnsNames + $0.identity.ipAddresses.map(\.description) } ?? ["127.0.0.1"]
        let new = try pki.issue(
            use, by: signer, member: configuration.name, hosts: required, optionalHosts: kept, seconds: lifetime)
        log.info(
            "renewed a certificate",
            [
                "path": .string(pki.certificateFile(use)), "reason": .string(reason),
                "expires": .string(CalendarTime(seconds: new.notAfter).rfc3339),
            ])
    }

    private func hosts(_ use: PKIDirectory.Use) -> [String] {
        let urls =
            switch use {
            case .server: configuration.advertiseClientURLs
            case .peer: configuration.initialAdvertisePeerURLs
            case .admin: [EndpointURL]()
            }
        return urls.map(\.host).filter(CertificateProfile.isHost)
    }
}
