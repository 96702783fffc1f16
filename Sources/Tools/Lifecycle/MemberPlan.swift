import Addresses
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import TLS

/// A new member's addresses, certificates and configuration.
struct MemberPlan {
    let layout: HostLayout
    let options: NodeOptions
    let host: String
    let listenHost: String
    var verifiesPeerAddresses: Bool = false

    init(_ layout: HostLayout, _ options: NodeOptions, host: String) throws {
        self.layout = layout
        self.options = options
        self.host = host
        listenHost = try HostAddress.listening(for: host)
        guard client.port != peer.port else { throw CommandFailure.usage("--client-port and --peer-port must differ") }
        for credentials in [options.credentials, options.peerCredentials].compactMap(\.self) {
            guard try TLSPeerIdentity(certificateFile: credentials.certificate).isValid(for: host) else {
                throw CommandFailure("\(credentials.certificate) is not valid for \(host): pass an --address that it names")
            }
        }
        for address in listenClients { try HostAddress.requireFree(address.host, port: address.port) }
        try HostAddress.requireFree(listenHost, port: peer.port)
    }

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

    /// - Parameters:
    ///   - cluster: the lines that differ between `init` and `join`.
    ///   - copied: see ``CopiedSettings/lines``.
    func configuration(cluster: [String], copied: [String: [String]]) -> [String] {
        let line = GeneratedFile.line
        var lines = [line("name", options.name)]
        if !options.zone.isEmpty { lines.append(line("zone", options.zone)) }
        lines += [
            line("data-dir", layout.data(.member)), line("pki-dir", layout.pki.path),
            line("listen-client-urls", listenClients.map(\.description).joined(separator: ",")),
            line("advertise-client-urls", client.description),
            line("listen-peer-urls", EndpointAddress(scheme: .https, host: listenHost, port: peer.port).description),
            line("initial-advertise-peer-urls", peer.description),
        ]
        lines += cluster + copied["", default: []]
        return lines + (layout.usesUnits ? ["log-outputs: [systemd/journal]"] : []) + security(copied)
    }

    private func security(_ copied: [String: [String]]) -> [String] {
        func section(_ name: String, _ certificate: String, _ key: String, _ bundle: String, _ more: [String] = []) -> [String] {
            let files = [("cert-file", certificate), ("key-file", key), ("trusted-ca-file", bundle)].map(GeneratedFile.line)
            let key: String = "\(name)-transport-security"
            let lines: [String] = files + ["client-cert-auth: true"] + more + copied[key, default: []]
            return [key + ":"] + lines.map { "  " + $0 }
        }
        if let client = options.credentials {
            let peer = options.peerCredentials ?? client
            return section("client", client.certificate, client.key, client.bundle)
                + section("peer", peer.certificate, peer.key, peer.bundle)
        }
        let pki = layout.pki
        let admin = [("client-cert-file", pki.certificateFile(.admin)), ("client-key-file", pki.memberKeyFile)]
        // Only members hold the peer CA, so checking their source addresses would add nothing but failures behind NAT.
        return section(
            "client", pki.certificateFile(.server), pki.memberKeyFile, pki.bundleFile(.client), admin.map(GeneratedFile.line))
            + section(
                "peer", pki.certificateFile(.peer), pki.memberKeyFile, pki.bundleFile(.peer),
                ["skip-client-san-verification: \(!verifiesPeerAddresses)"])
    }
}
