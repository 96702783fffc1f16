import Addresses
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import TLS

/// A new member's addresses, certificates and configuration.
struct MemberPlan {
    let layout: HostLayout
    let file: MemberFile
    let options: NodeOptions
    let host: String
    let listenHost: String
    var verifiesPeerAddresses: Bool = false

    init(_ file: MemberFile, _ options: NodeOptions, host: String, needsFreePorts: Bool = true) throws {
        try file.requireNoConflict()
        (self.file, layout) = (file, file.layout)
        self.options = options
        self.host = host
        listenHost = try HostAddress.listening(for: host)
        guard client.port != peer.port else { throw CommandFailure.usage("--client-port and --peer-port must differ") }
        for credentials in [options.credentials, options.peerCredentials].compactMap(\.self) {
            guard try TLSPeerIdentity(certificateFile: credentials.certificate).isValid(for: host) else {
                throw CommandFailure("\(credentials.certificate) is not valid for \(host): pass an --address that it names")
            }
        }
        guard needsFreePorts else { return }
        for address in listenClients { try HostAddress.requireFree(address.host, port: address.port) }
        try HostAddress.requireFree(listenHost, port: peer.port)
    }

    var zone: String { options.zone.isEmpty ? file.own.file.configuration.zone : options.zone }
    var client: EndpointAddress { EndpointAddress(scheme: .https, host: host, port: options.clientPort ?? 2379) }
    var peer: EndpointAddress { EndpointAddress(scheme: .https, host: host, port: options.peerPort) }

    /// With `--dir`, several members may share a host, and so its loopback address.
    private var listenClients: [EndpointAddress] {
        let addsLoopback = layout.usesUnits && listenHost != "0.0.0.0" && !HostAddress.isLoopback(listenHost)
        return ([listenHost] + (addsLoopback ? ["127.0.0.1"] : [])).map {
            EndpointAddress(scheme: .https, host: $0, port: client.port)
        }
    }

    /// Whether the host's or the cluster's settings list the names of the peers.
    func limitsPeerNames(inherited: [String: String]) -> Bool {
        file.own.file.configuration.peerSecurity.limitsNames
            || ["peer-cert-allowed-cn", "peer-cert-allowed-hostname"].contains { inherited[$0]?.isEmpty == false }
    }

    /// The settings that keep the clients' certificates off the peer port if their CA is trusted there. Throws if none can.
    func peerPortProtection(staging: PKIDirectory, inherited: [String: String]) throws -> MemberFile.Values {
        guard !limitsPeerNames(inherited: inherited) else { return [] }
        guard let client = options.credentials else {
            return try staging.peerPortTrustsClientAuthority() ? [("peer-cert-issued-only", "true")] : []
        }
        guard !staging.issuesPeerCertificates else { return [] }
        let bundle: String = (options.peerCredentials ?? client).bundle
        let issuers: [CertificateDetails] = try [client.bundle, client.certificate].flatMap {
            try CertificateDetails.all(inFile: $0)
        }
        guard try PKIDirectory.bundle(bundle, trustsAnyOf: issuers) else { return [] }
        throw CommandFailure(
            "\(bundle) also verifies the certificates of applications, so they would open the peer port, which gives full control. "
                + "Use a separate CA for --peer-cert, or list the members' common names as allowed-cn under peer-transport-security "
                + "in \(layout.configurationFile(.member)). A new cluster can leave out --peer-cert, and gets a peer CA of its own"
        )
    }

    /// From those CAs whose keys the directory has.
    func issueCertificates(in pki: PKIDirectory, seconds: Int64) throws {
        _ = try pki.memberKey()
        for use in PKIDirectory.Use.allCases where options.credentials == nil || use == .peer {
            try pki.backdateAuthority(use.authority, now: SystemClock.wallSeconds())
            try pki.issue(
                use, by: pki.chainedAuthority(use.authority), member: options.name, hosts: [host],
                optionalHosts: ["127.0.0.1", "::1", "localhost"], seconds: seconds)
        }
    }

    /// The settings that `init` and `join` have in common.
    func settings(issuesPeerCertificates: Bool) -> MemberFile.Values {
        let values: MemberFile.Values = [
            ("name", options.name), ("zone", options.zone), ("data-dir", file.dataDirectory), ("pki-dir", layout.pki.path),
            ("listen-client-urls", listenClients.map(\.description).joined(separator: ",")),
            ("advertise-client-urls", client.description),
            ("listen-peer-urls", EndpointAddress(scheme: .https, host: listenHost, port: peer.port).description),
            ("initial-advertise-peer-urls", peer.description),
        ]
        return values.filter { !$0.value.isEmpty } + security(issuesPeerCertificates: issuesPeerCertificates)
    }

    private func security(issuesPeerCertificates: Bool) -> MemberFile.Values {
        func side(_ prefix: String, _ certificate: String, _ key: String, _ bundle: String) -> MemberFile.Values {
            [("cert-file", certificate), ("key-file", key), ("trusted-ca-file", bundle), ("client-cert-auth", "true")]
                .map { (prefix + $0, $1) }
        }
        let pki = layout.pki
        var values: MemberFile.Values = side("", pki.certificateFile(.server), pki.memberKeyFile, pki.bundleFile(.client))
        values += [("client-cert-file", pki.certificateFile(.admin)), ("client-key-file", pki.memberKeyFile)]
        if let client = options.credentials {
            values = side("", client.certificate, client.key, client.bundle)
            let peer: NodeOptions.Credentials = options.peerCredentials ?? client
            guard issuesPeerCertificates else { return values + side("peer-", peer.certificate, peer.key, peer.bundle) }
        }
        values += side("peer-", pki.certificateFile(.peer), pki.memberKeyFile, pki.bundleFile(.peer))
        // Only members hold the peer CA, so checking their source addresses would add nothing but failures behind NAT.
        return values + [("peer-skip-client-san-verification", String(!verifiesPeerAddresses))]
    }
}
