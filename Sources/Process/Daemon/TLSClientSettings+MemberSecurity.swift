import Configuration
import TLS

extension TLSClientSettings {
    /// How a proxy connects to the members.
    public init(_ security: MemberSecurity) {
        self.init()
        certificateFile = security.certificateFile
        keyFile = security.keyFile
        trustedAuthorityFile = security.trustedAuthorityFile
        skipsVerification = security.skipsVerification
        serverName = security.serverName
    }
}
