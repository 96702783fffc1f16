import TLS

/// When a certificate is renewed. Times are in seconds since 1970.
public enum RenewalRule {
    /// After a third of its lifetime, which leaves the rest for outages.
    public static func due(_ certificate: CertificateDetails) -> Int64 {
        certificate.notBefore + (certificate.notAfter - certificate.notBefore) / 3
    }

    /// Why a member must reissue its own certificate; nil if it need not.
    public static func reason(
        toReissue certificate: CertificateDetails, issuer: CertificateDetails, hosts: [String], lifetime: Int64, now: Int64
    ) -> String? {
        if !certificate.isSigned(by: issuer) { return "the CA has changed" }
        if let rejection = certificate.rejection(issuers: [issuer]) { return rejection }
        if now > certificate.notAfter { return "it has expired" }
        if now < certificate.notBefore { return "it is not valid yet" }
        if let host = hosts.first(where: { !certificate.identity.isValid(for: $0) }) { return "it is not valid for \(host)" }
        // The margin covers a clock that was set back a little.
        if certificate.notAfter - now > lifetime + lifetime / 10 { return "certificate-lifetime is shorter" }
        // A new certificate could not outlast one that expires with its CA.
        return now >= due(certificate) && certificate.notAfter < issuer.notAfter ? "a third of its lifetime has passed" : nil
    }
}
