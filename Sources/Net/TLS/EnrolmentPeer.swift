/// The client of an enrolment connection. It has proved to own its certificate's key, but the certificate may be untrusted.
public struct EnrolmentPeer: Sendable {
    /// The ALPN name.
    public static let applicationProtocol: String = "quorate-enrol/1"

    public let certificate: CertificateDetails
    /// Why the listener would reject the certificate on any other connection; nil if it is trusted.
    public let rejection: String?
    /// The certificate's own dates are the only reason for the rejection: its CA is trusted and valid, and it is not revoked.
    public let isOnlyOutOfDate: Bool
    /// As ``TLSEstablished/channelBinding``.
    public internal(set) var channelBinding: [UInt8]?

    public init(certificate: CertificateDetails, rejection: String?, isOnlyOutOfDate: Bool = false) {
        self.isOnlyOutOfDate = isOnlyOutOfDate
        self.certificate = certificate
        self.rejection = rejection
    }
}
