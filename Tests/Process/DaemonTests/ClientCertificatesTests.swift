import TLS
import Testing

@testable import Daemon

@Suite struct ClientCertificatesTests {
    private static let day: Int64 = 86_400

    private func certificate(from day: Int64, host: String = "a") -> ClientCertificates.Presented {
        .init(name: "app", host: host, dates: CertificateDates(notBefore: day * Self.day, notAfter: (day + 90) * Self.day))
    }

    @Test func aConnectedClientIsReportedUntilItsHostHasANewerCertificate() {
        var certificates = ClientCertificates()
        _ = certificates.opened(certificate(from: 0), now: 0)
        #expect(certificates.expiring(now: 59 * Self.day).isEmpty)
        _ = certificates.opened(certificate(from: 60, host: "b"), now: 61 * Self.day)
        #expect(certificates.expiring(now: 61 * Self.day) == [certificate(from: 0)])
        _ = certificates.opened(certificate(from: 60), now: 61 * Self.day)
        #expect(certificates.expiring(now: 61 * Self.day).isEmpty)
    }

    @Test func aClientThatHasLeftIsRememberedForADay() {
        var certificates = ClientCertificates()
        _ = certificates.opened(certificate(from: 0), now: 70 * Self.day)
        certificates.closed(certificate(from: 0), now: 70 * Self.day)
        #expect([71, 72].map { certificates.expiring(now: $0 * Self.day).count } == [1, 0])
    }
}
