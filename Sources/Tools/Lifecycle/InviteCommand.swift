import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import MemberAccess
import TLS

/// `quorate invite`: creates a join token.
enum InviteCommand {
    private static let proxySeconds: Int64 = 86_400

    static let command: Command = Command(
        "invite ROLE", "Print the command that joins another host as a member or a proxy.",
        [
            Flag(
                "ttl", "DURATION", "Validity of the token. Default: 1h for a member, which is also the maximum; 24h for a proxy."),
            Flag("quiet", letter: "q", nil, "Print only the token."),
        ] + SecretCommand.flags,
        notes: """
            ROLE is member or proxy. Run it on a member's host, with access to the CA's key. A member token works once, and only \
            while this member is running. A proxy token works for any number of hosts. With --secret-file, --peers or \
            --disable-secret, the command prints no token, and manages the secrets of quorate init --peers instead.
            """,
        examples: [
            "Print the command for one new member": "member",
            "Print the command for any number of workers, valid for a week": "proxy --ttl 7d",
            "Derive the workers' secret from the members'": "proxy --secret-file members.secret",
            "Replace both secrets": "member --secret-file new.secret",
        ], operands: 1...1, action: run)

    private static func run(_ words: CommandWords, _ layout: HostLayout) throws {
        guard let role = HostLayout.Role(rawValue: words.others[0]) else {
            throw CommandFailure.usage("the role must be member or proxy, not \(GoText.quoted(words.others[0]))")
        }
        guard !SecretCommand.isRequested(words) else {
            return try SecretCommand(role: role == .member ? .member : .proxy, words: words, layout: layout).run()
        }
        let seconds = try words.seconds("ttl") ?? (role == .member ? Invitation.longestSeconds : proxySeconds)
        guard role == .proxy || seconds <= Invitation.longestSeconds else {
            throw CommandFailure.usage("--ttl: a member token lasts at most 1h")
        }
        let token = try token(for: role, expiry: SystemClock.wallSeconds() + seconds, layout)
        // A proxy token is derived, and not stored.
        if role == .member { CommandReport.markChanged() }
        CommandReport.merge(
            .fields([
                "role": .string(role.rawValue), "token": .string(token.text), "expires": .string(TimeText.text(token.expiry)),
            ]))
        guard !words.isOn("quiet") else { return print(token.text) }
        let expiry = CalendarTime(seconds: token.expiry).rfc3339
        Progress.note("Run this on \(role == .member ? "the new member's host" : "each proxy's host") before \(expiry):")
        // A person may paste it after sudo, whose arguments stay in the process list and go to the system's log.
        print("quorate join \(isatty(STDOUT_FILENO) == 1 ? "--token-file - <<< " : "")\(token.text)")
        if role == .proxy { Progress.note("Add --allow-user ACCOUNT for each application that does not run as root.") }
        let power: String =
            role == .member ? "full control of the cluster" : "access to all keys, unless authentication is enabled"
        Progress.note("Keep the token secret: it gives \(power).")
    }

    private static func token(for role: HostLayout.Role, expiry: Int64, _ layout: HostLayout) throws -> JoinToken {
        let configuration = try layout.managedMember()
        let pki = PKIDirectory(configuration.pkiDirectory)
        let authority =
            try pki.issuesCertificates
            ? pki.authority(.client).certificate : CertificateDetails(file: configuration.clientSecurity.trustedAuthorityFile)
        // No host could join with the token otherwise.
        if pki.issuesCertificates {
            let stage: RotationStage? = try HostLayout.asOwner(of: pki.path) { try pki.rotation()?.stage }
            if let advice = stage?.advice, stage == .trusting || (stage == .issuing && role == .member) {
                throw CommandFailure("no token can be issued now, because \(advice)")
            }
            for needed in role == .member ? PKIDirectory.Authority.allCases : [.client] {
                try pki.authority(needed).requireValid()
            }
        } else {
            let file: String = configuration.clientSecurity.trustedAuthorityFile
            let problems: [String?] = try CertificateDetails.all(inFile: file).map {
                $0.dates.problem(at: SystemClock.wallSeconds())
            }
            if !problems.contains(nil), let problem = problems.first ?? nil {
                throw CommandFailure("the CA in \(file) \(problem)")
            }
        }
        var addresses = configuration.advertiseClientURLs.filter { $0.scheme == .https }.map(HostMember.address)
        guard !addresses.isEmpty else { throw CommandFailure("the member advertises no https client URL") }
        let secret: [UInt8]
        if role == .member {
            secret = SystemRandom.bytes(JoinToken.secretBytes)
            try HostLayout.asOwner(of: pki.path) {
                try pki.invitations.prune(now: SystemClock.wallSeconds())
                try pki.invitations.write(Invitation(expiry: expiry), secret)
            }
        } else {
            secret = try pki.proxySecret(expiry: expiry)
            let urls = try layout.socket(of: configuration).members()?.members.flatMap(\.clientURLs) ?? []
            addresses += urls.compactMap { try? EndpointAddress(parsing: $0) }.filter {
                $0.scheme == .https && !addresses.contains($0)
            }
        }
        return JoinToken(
            role: role == .member ? .member : .proxy, expiry: expiry, pin: authority.publicKeyHash, secret: secret,
            addresses: addresses)
    }
}
