import CommandLine

/// Rows about TLS, access from browsers and authentication.
enum SecurityRows {
    static var rows: [Setting] { client + peer + common + authentication }

    private static func clientKey(_ name: String) -> [String] { ["client-transport-security/" + name] }
    private static func peerKey(_ name: String) -> [String] { ["peer-transport-security/" + name] }

    private static var client: [Setting] {
        [
            Setting(
                "cert-file", scope: .generated, .security, .text(\.clientSecurity.certificateFile), .all,
                file: clientKey("cert-file"),
                "TLS certificate presented to clients."),
            Setting(
                "key-file", scope: .generated, .security, .text(\.clientSecurity.keyFile), .all, file: clientKey("key-file"),
                "Private key for --cert-file."),
            Setting(
                "client-cert-file", scope: .generated, .security, .text(\.clientSecurity.clientCertificateFile), .since35,
                file: clientKey("client-cert-file"),
                "Client certificate for the member's connections to its own client listeners."),
            Setting(
                "client-key-file", scope: .generated, .security, .text(\.clientSecurity.clientKeyFile), .since35,
                file: clientKey("client-key-file"), "Private key for --client-cert-file."),
            Setting(
                "client-cert-auth", scope: .generated, .security, .truth(\.clientSecurity.requiresClientCertificate), .all,
                file: clientKey("client-cert-auth"), "Require a certificate from every client (mTLS)."),
            Setting(
                "client-crl-file", scope: .cluster, .security, .text(\.clientSecurity.revocationListFile), .all,
                "Revocation list (CRL) for client certificates."),
            Setting(
                "client-cert-allowed-hostname", scope: .cluster, .security, .list(\.clientSecurity.allowedHostnames), .all,
                file: clientKey("allowed-hostname"), "Accept only client certificates valid for one of these host names."),
            Setting(
                "client-transport-security/allowed-cn", scope: .cluster, .security, .list(\.clientSecurity.allowedCommonNames),
                .since35,
                file: clientKey("allowed-cn"), "Accept only client certificates with one of these common names."),
            Setting(
                "trusted-ca-file", scope: .generated, .security, .text(\.clientSecurity.trustedAuthorityFile), .all,
                file: clientKey("trusted-ca-file"), "CA bundle for verifying client certificates."),
            Setting(
                "auto-tls", scope: .generated, .security, .truth(\.clientSecurity.isAutomatic), .all, file: clientKey("auto-tls"),
                "Serve clients with a self-signed certificate generated at startup."),
            Setting(
                "client-transport-security/skip-client-san-verification", scope: .cluster, .security,
                .truth(\.clientSecurity.skipsClientSANVerification),
                .since36, file: clientKey("skip-client-san-verification"),
                "Do not verify client addresses against the SANs of their certificates."),
        ]
    }

    private static var peer: [Setting] {
        [
            Setting(
                "peer-cert-file", scope: .generated, .security, .text(\.peerSecurity.certificateFile), .all,
                file: peerKey("cert-file"),
                "TLS certificate presented to peers."),
            Setting(
                "peer-key-file", scope: .generated, .security, .text(\.peerSecurity.keyFile), .all, file: peerKey("key-file"),
                "Private key for --peer-cert-file."),
            Setting(
                "peer-client-cert-file", scope: .generated, .security, .text(\.peerSecurity.clientCertificateFile), .since35,
                file: peerKey("client-cert-file"),
                "Client certificate for connections to peers, if different from --peer-cert-file."),
            Setting(
                "peer-client-key-file", scope: .generated, .security, .text(\.peerSecurity.clientKeyFile), .since35,
                file: peerKey("client-key-file"), "Private key for --peer-client-cert-file."),
            Setting(
                "peer-client-cert-auth", scope: .generated, .security, .truth(\.peerSecurity.requiresClientCertificate), .all,
                file: peerKey("client-cert-auth"), "Require a certificate from every peer that connects (mTLS)."),
            Setting(
                "peer-crl-file", scope: .cluster, .security, .text(\.peerSecurity.revocationListFile), .all,
                "Revocation list (CRL) for peer certificates."),
            Setting(
                "peer-trusted-ca-file", scope: .generated, .security, .text(\.peerSecurity.trustedAuthorityFile), .all,
                file: peerKey("trusted-ca-file"), "CA bundle for verifying peer certificates."),
            Setting(
                "peer-cert-allowed-cn", scope: .cluster, .security, .list(\.peerSecurity.allowedCommonNames), .all,
                file: peerKey("allowed-cn"), "Accept only peer certificates with one of these common names."),
            Setting(
                "peer-cert-allowed-hostname", scope: .cluster, .security, .list(\.peerSecurity.allowedHostnames), .all,
                file: peerKey("allowed-hostname"), "Accept only peer certificates valid for one of these host names."),
            Setting(
                "peer-auto-tls", scope: .generated, .security, .truth(\.peerSecurity.isAutomatic), .all,
                file: peerKey("auto-tls"),
                "Serve peers with a self-signed certificate generated at startup."),
            Setting(
                "peer-skip-client-san-verification", scope: .generated, .security,
                .truth(\.peerSecurity.skipsClientSANVerification), .since36,
                file: peerKey("skip-client-san-verification"),
                "Do not verify peer addresses against the SANs of their certificates."),
        ]
    }

    private static var common: [Setting] {
        [
            Setting(
                "self-signed-cert-validity", scope: .cluster, .security, .unsigned(\.selfSignedCertificateYears), .since35,
                "Validity of self-signed certificates, in years."),
            Setting(
                "pki-dir", scope: .generated, .quorate, .text(\.pkiDirectory), .none,
                "Directory of the CAs, certificates and invitations of quorate init and join; enables enrolment and renewal."),
            Setting(
                "certificate-lifetime", scope: .cluster, .quorate,
                .text(\.certificateLifetimeText).meaning(\.certificateLifetime), .none,
                "Validity of the certificates that the member issues, such as 90d or 12h. They are renewed after a third of it."),
            Setting(
                "cipher-suites", scope: .cluster, .security, .list(\.cipherSuites), .all,
                "Cipher suites in order of preference; not allowed with --tls-min-version=TLS1.3."),
            Setting(
                "tls-min-version", scope: .cluster, .security, .text(\.minimumTLSVersion, allowed: "\"TLS1.2\" or \"TLS1.3\""),
                .all,
                "Minimum TLS version: TLS1.2 or TLS1.3."),
            Setting(
                "tls-max-version", scope: .cluster, .security, .text(\.maximumTLSVersion, allowed: "\"TLS1.2\" or \"TLS1.3\""),
                .all,
                "Maximum TLS version: TLS1.2 or TLS1.3."),
            Setting(
                "cors", scope: .cluster.comparing(.nothing), .security, .origins(\.corsOrigins), .all,
                "Origins whose web pages may make requests (CORS); * for all."),
            Setting(
                "host-whitelist", scope: .cluster, .security, .set(\.hostWhitelist), .all,
                "Host names accepted in plaintext HTTP requests. With *, only browsers are limited to IP addresses and this host's names."
            ),
        ]
    }

    private static var authentication: [Setting] {
        [
            Setting(
                "auth-token", scope: .cluster, .auth, .text(\.authToken, allowed: "\"simple\" or \"jwt,OPTION=VALUE,...\""), .all,
                "Token type and options: simple, or jwt,pub-key=FILE,priv-key=FILE,sign-method=METHOD,ttl=DURATION."),
            Setting(
                "bcrypt-cost", scope: .cluster, .auth, .unsigned(\.bcryptCost), .all,
                "Cost factor of bcrypt password hashes, from 4 to 31."),
            Setting(
                "auth-token-ttl", scope: .cluster, .auth, .unsigned(\.authTokenSeconds), .all,
                "Seconds until an unused simple token expires."),
        ]
    }
}
