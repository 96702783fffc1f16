import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import TLS

/// The CAs and names that a member with hand-made certificates takes into its `pki-dir`.
struct AdoptedCertificates {
    /// The CA of one port.
    struct Side {
        let signer: CertificateAuthority
        /// All CAs that the port trusts, so that existing certificates stay valid.
        let bundle: [CertificateDetails]

        /// - Parameter files: the CA's certificate and key.
        init(_ files: [String], _ security: TransportSecurity, prefix: String, advice: String) throws {
            let trusted: String = security.trustedAuthorityFile
            guard !security.certificateFile.isEmpty, !trusted.isEmpty else {
                throw CommandFailure(
                    "\(prefix)cert-file or \(prefix)trusted-ca-file is not set: only a cluster that requires certificates "
                        + "from its clients and peers can be adopted")
            }
            var signer: CertificateAuthority = try CertificateAuthority(bundleFile: files[0], keyFile: files[1])
            try signer.requireValid()
            let chain: [CertificateDetails] = try CertificateDetails.all(inFile: security.certificateFile)
            guard chain.first?.isSigned(by: signer.certificate) == true else {
                throw CommandFailure("\(security.certificateFile) was not issued by the CA in \(files[0]): \(advice)")
            }
            guard SmallFile.text(trusted)?.contains("BEGIN TRUSTED CERTIFICATE") != true else {
                throw CommandFailure("\(trusted) has a TRUSTED CERTIFICATE block: convert it with openssl x509 first")
            }
            bundle = try CertificateDetails.all(inFile: trusted)
            guard bundle.contains(where: { $0.publicKeyHash == signer.certificate.publicKeyHash }) else {
                throw CommandFailure("\(trusted) lacks the CA in \(files[0]): append it on every member first")
            }
            signer.issuers = signer.certificate.issuers(among: try CertificateDetails.all(inFile: files[0]) + chain + bundle)
            self.signer = signer
        }

        /// The CA's certificate may have been renewed since the bundle was written.
        var bundleText: String {
            (bundle + (bundle.contains(signer.certificate) ? [] : [signer.certificate])).map(\.pem).joined()
        }
    }

    let client: Side
    let peer: Side
    let names: CertificateNames
    private let configuration: MemberConfiguration

    /// Throws unless all certificates can be issued.
    init(_ configuration: MemberConfiguration, clientFiles: [String], peerFiles: [String]?) throws {
        self.configuration = configuration
        let (clients, peers): (TransportSecurity, TransportSecurity) = (configuration.clientSecurity, configuration.peerSecurity)
        guard configuration.advertiseClientURLs.contains(where: { $0.scheme == .https }),
            configuration.listenPeerURLs.allSatisfy(\.isSecure)
        else {
            throw CommandFailure(
                "\(configuration.name) does not use TLS on both ports: it needs an https URL in advertise-client-urls, "
                    + "and only https in listen-peer-urls")
        }
        let suites: [String] = configuration.cipherSuites
        guard suites.isEmpty || suites.contains(where: { $0.contains("_ECDSA_") }) else {
            throw CommandFailure(
                "the new key is ECDSA: add TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 to cipher-suites on every member")
        }
        client = try Side(clientFiles, clients, prefix: "", advice: "pass the CA that issued it")
        peer = try Side(
            peerFiles ?? clientFiles, peers, prefix: "peer-", advice: "pass its CA with --peer-ca-cert and --peer-ca-key")
        // As after init, the host's commands act as root, unless the client port would reject that name.
        let own: CertificateNames.Entry = try Self.entry([clients.clientCertificateFile, clients.certificateFile], [])
        let isRootAllowed: Bool = clients.allowedCommonNames.isEmpty || clients.allowedCommonNames.contains("root")
        names = CertificateNames(
            server: try Self.entry([clients.certificateFile], configuration.advertiseClientURLs),
            peer: try Self.entry([peers.clientCertificateFile, peers.certificateFile], configuration.initialAdvertisePeerURLs),
            admin: CertificateNames.Entry(
                commonName: isRootAllowed ? "root" : own.commonName, hosts: clients.allowedHostnames.isEmpty ? [] : own.hosts))
        for use in PKIDirectory.Use.allCases {
            let signer: CertificateAuthority = side(use.authority).signer
            _ = try signer.issue(profile(use), for: signer.key, seconds: 60)
        }
    }

    func side(_ authority: PKIDirectory.Authority) -> Side { authority == .client ? client : peer }

    func profile(_ use: PKIDirectory.Use) -> CertificateProfile { names.profile(use, member: configuration.name, hosts: []) }

    /// The client CA comes second, because its key makes a running member with this `pki-dir` issue certificates.
    func install(in pki: PKIDirectory) throws {
        try PrivateFile.write(names.text, to: pki.path + "/" + CertificateNames.fileName)
        if !client.signer.issuers.isEmpty { try PrivateFile.write(client.signer.issuers.map(\.pem).joined(), to: pki.chainFile) }
        for authority in [PKIDirectory.Authority.peer, .client] {
            try PrivateFile.write(side(authority).bundleText, to: pki.bundleFile(authority))
            try PrivateFile.write(side(authority).signer.key.pem(), to: pki.keyFile(authority))
        }
        _ = try pki.memberKey()
        for use in PKIDirectory.Use.allCases {
            try pki.issue(
                use, by: side(use.authority).signer, member: configuration.name, hosts: [], optionalHosts: [],
                seconds: configuration.certificateLifetime)
        }
    }

    /// The common name of the first file that is set, and the hosts of all files and URLs.
    private static func entry(_ files: [String], _ urls: [EndpointURL]) throws -> CertificateNames.Entry {
        let identities: [TLSPeerIdentity] = try files.filter { !$0.isEmpty }.map { try TLSPeerIdentity(certificateFile: $0) }
        let named: [String] = identities.flatMap { $0.dnsNames + $0.ipAddresses.map(\.description) }
        let missing: [String] = urls.map(\.host).filter { host in
            CertificateProfile.isHost(host) && !identities.contains { $0.isValid(for: host) }
        }
        return CertificateNames.Entry(commonName: identities.first?.commonName ?? "", hosts: named + missing)
    }
}
