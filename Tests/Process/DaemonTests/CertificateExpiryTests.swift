import TLS
import Testing

@testable import Daemon

@Suite struct CertificateExpiryTests {
    private static let day: Int64 = 86_400

    private func certificate(_ use: String = "client", from start: Int64 = 0, days: Int64) -> CertificateInUse {
        CertificateInUse(use: use, file: "cert.pem", dates: CertificateDates(notBefore: start, notAfter: start + days * Self.day))
    }

    @Test(arguments: [(365, 335), (90, 60), (30, 20), (3, 2)] as [(Int64, Int64)])
    func warningsBegin30DaysOrAThirdOfTheLifetimeBeforeTheExpiry(days: Int64, firstDay: Int64) {
        var warnings = ExpiryWarnings()
        let used = certificate(days: days)
        let (before, at) = (warnings.due([used], now: firstDay * Self.day - 1), warnings.due([used], now: firstDay * Self.day))
        #expect(before.isEmpty && at == [.expiresSoon(used)])
    }

    @Test func warningsRepeatDailyAndAfterTheExpiryHourly() {
        var warnings = ExpiryWarnings()
        let used = certificate(days: 365)
        let all = stride(from: 300 * Self.day, to: 366 * Self.day, by: 600).flatMap { warnings.due([used], now: $0) }
        #expect(all == Array(repeating: .expiresSoon(used), count: 30) + Array(repeating: .expired(used), count: 24))
    }

    @Test func aReplacementIsEvaluatedAtOnceAndOtherUsesKeepTheirPace() {
        var warnings = ExpiryWarnings()
        let now = 360 * Self.day
        let (peer, stale) = (certificate("peer", days: 365), certificate(days: 366))
        let first = warnings.due([certificate(days: 365), peer], now: now)
        let second = warnings.due([stale, peer], now: now + 5)
        let third = warnings.due([certificate(from: now, days: 90), peer], now: now + 10)
        #expect(first.count == 2 && second == [.expiresSoon(stale)] && third.isEmpty)
    }

    @Test func theStatusLineNamesTheFirstExpiryOrAllExpiredCertificates() {
        let entries: [ExpirySummary.Entry] = [
            .init(use: "peer-ca", notAfter: 900 * Self.day), .init(use: "peer", notAfter: 20 * Self.day),
            .init(use: "client", notAfter: 10 * Self.day),
        ]
        func line(_ now: Int64) -> String { ExpirySummary(entries, now: now).added(to: "leader") }
        #expect(line(0) == "leader, client certificate expires in 10 days")
        #expect(line(10 * Self.day - 3 * 3_600) == "leader, client certificate expires in 3 h")
        #expect(line(10 * Self.day) == "CERTIFICATE EXPIRED (client), leader")
        #expect(line(30 * Self.day) == "CERTIFICATE EXPIRED (client, peer), leader")
        #expect(ExpirySummary([], now: 0).added(to: "leader") == "leader")
    }

    @Test func aCertificateThatExpiresWithItsCAIsReportedAsTheCA() {
        let entries: [ExpirySummary.Entry] = ["client", "client-ca"].map { .init(use: $0, notAfter: 10 * Self.day) }
        #expect(ExpirySummary(entries, now: 0).added(to: "leader") == "leader, client CA expires in 10 days")
    }

    @Test func extremeDatesDoNotOverflow() {
        let summary = ExpirySummary([.init(use: "a", notAfter: .min), .init(use: "b", notAfter: .max)], now: 1_000)
        #expect(summary.hasExpired && summary.lines.count == 2)
    }
}
