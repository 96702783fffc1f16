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

    func issueCertificates(in pki: PKIDirectory, seconds: Int64) throws {
        _ = try pki.memberKey()
        for use in PKIDirectory.Use.allCases {
            try pki.backdateAuthority(use.authority, now: SystemClock.wallSeconds())
            try pki.issue(
                use, by: pki.chainedAuthority(use.authority), member: options.name, hosts: [host],
                optionalHosts: ["127.0.0.1", "::1", "localhost"], seconds: seconds)
        }
    }

    /// The settings that `init` and `join` have in common.
    var settings: MemberFile.Values {
        let values: MemberFile.Values = [
            ("name", options.name), ("zone", options.zone), ("data-dir", file.dataDirectory), ("pki-dir", layout.pki.path),
            ("listen-client-urls", listenClients.map(\.description).joined(separator: ",")),
            ("advertise-client-urls", client.description),
            ("listen-peer-urls", EndpointAddress(scheme: .https, host: listenHost, port: peer.port).description),
            ("initial-advertise-peer-urls", peer.description),
        ]
        return values.filter { !$0.value.isEmpty } + security
    }

    private var security: MemberFile.Values {
        func side(_ prefix: String, _ certificate: String, _ key: String, _ bundle: String) -> MemberFile.Values {
            [("cert-file", certificate), ("key-file", key), ("trusted-ca-file", bundle), ("client-cert-auth", "true")]
                .map { (prefix + $0, $1) }
        }
        if let client = options.credentials {
            let peer = options.peerCredentials ?? client
            return side("", client.certificate, client.key, client.bundle)
                + side("peer-", peer.certificate, peer.key, peer.bundle)
        }
        let pki = layout.pki
        var values: MemberFile.Values = side("", pki.certificateFile(.server), pki.memberKeyFile, pki.bundleFile(.client))
        values += [("client-cert-file", pki.certificateFile(.admin)), ("client-key-file", pki.memberKeyFile)]
        values += side("peer-", pki.certificateFile(.peer), pki.memberKeyFile, pki.bundleFile(.peer))
        // Only members hold the peer CA, so checking their source addresses would add nothing but failures behind NAT.
        return values + [("peer-skip-client-san-verification", String(!verifiesPeerAddresses))]
    }
}
