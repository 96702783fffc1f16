import Bytes
import CommandLine
import Configuration
import Enrolment
import LinuxHost
import TLS

/// `quorate cert issue`: certificates for applications, and for members that run etcd.
enum CertificateCommand {
    static let command: Command = Command(
        "cert issue", "Issue a certificate for a client, or for a member that runs etcd.",
        [
            Flag("client", "NAME", "Issue a client certificate. NAME is its common name, and so its user.").once,
            Flag("member", "NAME", "Issue a member's certificates, for its client and peer ports.").once,
            Flag("address", "HOST,...", "With --member: its IP addresses and DNS names.").once,
            Flag("out", "DIRECTORY", "Write ca.pem, cert.pem and key.pem here; for a member also peer-ca.pem and peer-cert.pem."),
            Flag("ttl", "DURATION", "Validity of the certificate. Default: the member's certificate-lifetime."),
        ],
        notes: """
            Run it on a member's host, with access to the CA's key. These certificates do not renew themselves: run the command \
            again, which keeps an existing key.pem.
            """,
        examples: [
            "Write a client's certificate, valid for a year, to the directory app": "--client app --ttl 365d --out app"
        ], action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        guard let out = try words.files("out")?.first else { throw CommandFailure.usage("--out DIRECTORY is required") }
        let profiles = try profiles(words)
        let configuration = try layout.managedMember()
        let seconds = try words.seconds("ttl") ?? configuration.certificateLifetime
        let pki = PKIDirectory(configuration.pkiDirectory)
        guard pki.issuesCertificates else {
            throw CommandFailure("\(pki.path) has no CA key: this cluster's certificates come from your own CA")
        }
        if let name = words.values["client"] ?? words.values["member"] {
            try HostLayout.asOwner(of: pki.path) { try pki.revocations().requireAbsent(name) }
        }
        if words.values["member"] != nil, try HostLayout.asOwner(of: pki.path, pki.peerPortTrustsClientAuthority) {
            throw CommandFailure("one CA serves both ports, so etcd would accept clients as peers: add members with quorate join")
        }
        let stage: RotationStage? = try HostLayout.asOwner(of: pki.path) { try pki.rotation()?.stage }
        if stage == .trusting {
            Progress.warn(
                "a rotation of the CAs is under way, and this certificate comes from the old CA, so it stops working at --finish: "
                    + "run quorate cert rotate-ca, and then this command again")
        }
        let keyFile = out + "/key.pem"
        let hasKey = PrivateFile.exists(keyFile)
        let key = try hasKey ? KeyPair(file: keyFile) : KeyPair()
        // Everything is issued before anything is written.
        var files = try hasKey ? [] : [("key.pem", key.pem())]
        var expiry = Int64.max
        for (authority, var profile) in profiles {
            let (signer, bundle, issuers) = try HostLayout.asOwner(of: pki.path) {
                (
                    try pki.chainedAuthority(authority),
                    try profile.usage == .client ? pki.bundleForClients() : PrivateFile.read(pki.bundleFile(authority)),
                    SmallFile.text(pki.chainFile)
                )
            }
            var intermediates: [CertificateDetails] = []
            if profile.usage == .serverAndClient {
                profile.hosts += ["127.0.0.1", "localhost"].filter { !profile.hosts.contains($0) && signer.permits(host: $0) }
                if authority == .client {
                    intermediates = try HostLayout.asOwner(of: pki.path) { try pki.intermediates(for: .server) }
                }
            }
            let certificate = try signer.issue(profile, for: key, seconds: seconds)
            // The members trust the intermediate itself, so the certificate is still of use.
            if let issuer = signer.issuers.first(where: { $0.notAfter < certificate.notAfter }) {
                Progress.warn(
                    "clients that trust only the root reject the cluster's certificates after "
                        + "\(CalendarTime(seconds: issuer.notAfter).rfc3339), when \(GoText.quoted(issuer.identity.commonName)) expires"
                )
            }
            let prefix = authority == .peer ? "peer-" : ""
            // A member must trust the cluster's CA only, and not its issuers.
            let chain = profile.usage == .client ? issuers ?? "" : ""
            files += [
                (prefix + "ca.pem", bundle + chain),
                (prefix + "cert.pem", ([certificate] + intermediates).map(\.pem).joined()),
            ]
            expiry = min(expiry, certificate.notAfter)
        }
        for (name, text) in files {
            try PrivateFile.write(text, to: out + "/" + name)
            CommandReport.markChanged()
            CommandReport.append("files", .string(out + "/" + name))
        }
        CommandReport.set("expires", .string(TimeText.text(expiry)))
        print(
            "wrote \(files.map(\.0).sorted().joined(separator: ", ")) to \(out); valid until \(CalendarTime(seconds: expiry).rfc3339)"
        )
        Progress.note("Unless authentication is enabled, any client certificate can read and write all keys.")
    }

    private static func profiles(_ words: CommandWords) throws -> [(PKIDirectory.Authority, CertificateProfile)] {
        switch (words.values["client"], words.values["member"], words.values["address"]) {
        case (let name?, nil, nil):
            guard (1...64).contains(name.unicodeScalars.count) else {
                throw CommandFailure.usage("--client: expected 1 to 64 characters")
            }
            return [(.client, CertificateProfile(.client, organization: Holder.clientOrganization, commonName: name))]
        case (nil, let name?, let addresses?):
            guard NodeName.isValid(name) else { throw CommandFailure.usage("--member: expected \(NodeName.rule)") }
            let hosts = try addresses.split(separator: ",", omittingEmptySubsequences: false).map {
                try HostAddress.parse(String($0))
            }
            return [PKIDirectory.Use.server, .peer].map { ($0.authority, $0.profile(member: name, hosts: hosts)) }
        default: throw CommandFailure.usage("pass either --client NAME, or --member NAME with --address HOST")
        }
    }
}
