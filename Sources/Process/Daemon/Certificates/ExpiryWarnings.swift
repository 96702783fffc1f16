import TLS

/// Decides when the log reports a certificate's expiry. Times are Unix seconds.
struct ExpiryWarnings: Sendable {
    enum Warning: Equatable, Sendable {
        case expiresSoon(CertificateInUse)
        case expired(CertificateInUse)
    }

    private static let hour: Int64 = 3_600
    private static let day: Int64 = 86_400

    /// The last warning for each use.
    private var logged: [String: (warning: Warning, time: Int64)] = [:]

    /// A warning is due when it differs from the last one. It is repeated daily, and hourly after the expiry.
    mutating func due(_ certificates: [CertificateInUse], now: Int64) -> [Warning] {
        let earlier = exchange(&logged, with: [:])
        return certificates.compactMap { certificate in
            guard now >= Self.firstWarning(certificate.dates) else { return nil }
            let hasExpired = now >= certificate.dates.notAfter
            let warning: Warning = hasExpired ? .expired(certificate) : .expiresSoon(certificate)
            let interval = hasExpired ? Self.hour : Self.day
            // The clock may have been set back.
            if let last = earlier[certificate.use], last.warning == warning, abs(now - last.time) < interval {
                logged[certificate.use] = last
                return nil
            }
            logged[certificate.use] = (warning, now)
            return warning
        }
    }

    /// 30 days before the expiry. A short-lived certificate gets a third of its lifetime, so that timely renewals cause no warning.
    static func firstWarning(_ dates: CertificateDates) -> Int64 {
        dates.notAfter - min(30 * day, max(0, dates.notAfter - dates.notBefore) / 3)
    }
}
