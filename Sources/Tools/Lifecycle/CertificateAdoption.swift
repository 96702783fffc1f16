import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import MemberAccess
import Records
import TLS

/// `quorate cert adopt`: lets a member that was configured by hand issue certificates from the operator's CA.
struct CertificateAdoption {
    static let command: Command = Command(
        "cert adopt", "Enable invite, join and renewal on a member that was set up by hand, with its own CA.",
        [
            Flag("ca-cert", "FILE", "The CA that issued the member's certificate for the client port.").once,
            Flag("ca-key", "FILE", "Its private key.").once,
            Flag("peer-ca-cert", "FILE", "The CA of the peer port, if it is another one.").once,
            Flag("peer-ca-key", "FILE", "Its private key.").once,
        ] + Confirmation.flags,
        notes: """
            Run it on each member's host, while all members are running. It copies the CA keys to the host, reissues the member's \
            certificates with the same names, edits its configuration, and restarts it as quorate restart does.
            """,
        examples: ["Show what adopting your CA would change": "--ca-cert ca.pem --ca-key ca-key.pem --dry-run"]
    ) { words, layout in try CertificateAdoption(words, layout).run() }

    private let layout: HostLayout
    private let confirmation: Confirmation
    private let clientFiles: [String]
    private let peerFiles: [String]?
    private let configuration: MemberConfiguration
    private let pki: PKIDirectory

    /// Exists until the member has been restarted with the new configuration.
    private var restartMark: String { pki.path + "/adopting" }

    private init(_ words: CommandWords, _ layout: HostLayout) throws {
        guard let files = try words.files("ca-cert", "ca-key") else {
            throw CommandFailure.usage(
                "--ca-cert FILE and --ca-key FILE are required: without the CA's key, nothing can be issued")
        }
        (self.layout, confirmation) = (layout, Confirmation(words))
        (clientFiles, peerFiles) = (files, try words.files("peer-ca-cert", "peer-ca-key"))
        guard let configuration = try layout.member() else {
            throw CommandFailure("\(layout.configurationFile(.member)) does not exist")
        }
        try layout.lock()
        self.configuration = configuration
        pki = configuration.pkiDirectory.isEmpty ? layout.pki : PKIDirectory(configuration.pkiDirectory)
    }

    private func run() throws {
        try requireNoOtherAuthority()
        if configuration.clientSecurity.certificateFile != pki.certificateFile(.server) || !pki.issuesCertificates {
            guard try install() else { return }
        } else if PrivateFile.exists(restartMark) {
            guard try confirmation.approves([restartStep], question: nil) else { return }
        } else {
            return print("\(configuration.name) already issues its certificates from this CA")
        }
        try restart()
        try LinuxDisk().removeDurably(restartMark)
        print(
            "\(configuration.name) now renews its certificates and accepts joins. Run this command on every other member's host.")
    }

    private var restartStep: String { "restart \(configuration.name), as quorate restart does" }

    private func requireNoOtherAuthority() throws {
        for (authority, files) in [(PKIDirectory.Authority.client, clientFiles), (.peer, peerFiles ?? clientFiles)] {
            let given: [UInt8] = try KeyPair(file: files[1]).publicKeyHash()
            let path: String = pki.keyFile(authority)
            guard PrivateFile.exists(path), try KeyPair(file: path).publicKeyHash() != given else { continue }
            throw CommandFailure(
                "\(path) is the key of another CA than \(files[1])"
                    + (configuration.pkiDirectory.isEmpty ? ": if it is from an earlier cluster, rename \(pki.path)" : ""))
        }
    }

    /// False after a dry run.
    private func install() throws -> Bool {
        let certificates = try AdoptedCertificates(configuration, clientFiles: clientFiles, peerFiles: peerFiles)
        // After adopt-etcd, the unit's user is not the package's.
        var owner: stat = stat()
        guard stat(configuration.dataDirectory + "/member", &owner) == 0 else {
            throw CommandFailure(
                "\(configuration.dataDirectory)/member: \(String(cString: strerror(errno))): start the member first")
        }
        let (settings, members): (AdoptedSettings, [MemberRecord]) = try verify(certificates)
        let plan: [String] = plan(certificates, settings, members: members, user: owner.st_uid)
        guard try confirmation.approves(plan, question: "Keep the CA's key on this host?") else { return false }

        if !PrivateFile.exists(pki.path) { try LinuxDisk().createDirectory(pki.path, permissions: 0o700) }
        guard owner.st_uid == geteuid() || lchown(pki.path, owner.st_uid, owner.st_gid) == 0 else {
            throw CommandFailure("\(pki.path): \(String(cString: strerror(errno)))")
        }
        try HostLayout.asOwner(of: pki.path) {
            try PrivateFile.write("", to: restartMark)
            try certificates.install(in: pki)
        }
        Progress.done("wrote \(pki.path)")
        try settings.install()
        Progress.done("wrote \(settings.path)")
        return true
    }

    private func verify(_ certificates: AdoptedCertificates) throws -> (settings: AdoptedSettings, members: [MemberRecord]) {
        let scratch: String = layout.pki.path + ".adopt"
        try LinuxDisk().removeIfPresent(scratch)
        defer { try? LinuxDisk().removeIfPresent(scratch) }
        return (
            try AdoptedSettings(configuration, pki: pki, scratch: scratch),
            try AdoptionProbe(configuration, certificates, scratch: scratch).run()
        )
    }

    private func plan(_ certificates: AdoptedCertificates, _ settings: AdoptedSettings, members: [MemberRecord], user: uid_t)
        -> [String]
    {
        let userName: String = getpwuid(user).map { String(cString: $0.pointee.pw_name) } ?? "\(user)"
        var plan: [String] = ["copy the CA keys to \(pki.path), which only root and the member's user (\(userName)) can read"]
        for use in PKIDirectory.Use.allCases {
            let profile: CertificateProfile = certificates.profile(use)
            let names: [String] = ["common name \(GoText.quoted(profile.commonName))"] + profile.hosts
            plan.append("issue \(use).pem with a new key, for \(names.joined(separator: ", "))")
        }
        plan += [
            "use them in \(settings.path), and keep \(settings.previousPath) and the present certificates",
            restartStep + "; the new peer certificate was tested at \(members.map(\.name).sorted().joined(separator: ", "))",
        ]
        if members.count(where: { !$0.isLearner }) < 3 {
            plan.append("note: with fewer than three voters, the cluster is unavailable while one restarts")
        }
        let (clients, peers): (TransportSecurity, TransportSecurity) = (configuration.clientSecurity, configuration.peerSecurity)
        if certificates.client.bundle.contains(where: certificates.peer.bundle.contains),
            peers.allowedCommonNames.isEmpty, peers.allowedHostnames.isEmpty
        {
            plan.append(
                "note: the peer port still accepts the client certificates that you issued yourself: "
                    + "to prevent that, list the common names of all members in peer-cert-allowed-cn")
        }
        if !clients.allowedCommonNames.isEmpty || !clients.allowedHostnames.isEmpty {
            plan.append("note: the client port accepts only certain names, so it will reject proxies from quorate join")
        }
        if !clients.requiresClientCertificate {
            plan.append("note: members that join will set client-cert-auth, and so take a client's common name as its user")
        }
        if layout.usesUnits, userName != HostLayout.Role.member.user {
            plan.append("note: the backup service runs as another user, and needs cacert, cert and key in its own configuration")
        }
        return plan
    }

    private func restart() throws {
        guard let program = ProcessImage.absolutePath else { throw CommandFailure("the program's path is unknown") }
        fflush(nil)
        guard try ChildProcess.run([program, "restart"] + (layout.directory.map { ["--dir", $0] } ?? []), environment: []) == 0
        else { throw CommandFailure("the member is configured, but was not restarted: when it is running, repeat this command") }
        try requireEnrolment()
        // It has read the paths of the old certificates, which nothing renews.
        if layout.usesUnits { try HostUnits.run(["--no-block", "try-restart", HostUnits.backup]) }
        Progress.done("\(configuration.name) uses the new certificates")
    }

    /// Connects as a client would. The member may have been started with other settings than the edited ones.
    private func requireEnrolment() throws {
        let urls: [String] = configuration.advertiseClientURLs.map(\.description)
        do { _ = try HostLayout.asOwner(of: pki.path) { try MemberClient().holders(at: urls, pki, timeout: .seconds(30)) } } catch
        {
            throw CommandFailure(
                "\(configuration.name) has restarted, but does not accept joins (\(error)): "
                    + "check that no flag or drop-in replaces the edited settings, and repeat this command")
        }
    }
}
