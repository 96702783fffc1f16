import Addresses
import Bytes
import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost
import Member
import MemberAccess
import MemberControl
import Records
import TLS

/// `quorate move`: rewrites this host's files for a new address. The member updates the membership itself when it starts with them, which
/// needs neither its old address nor a user.
struct MoveCommand {
    static let command: Command = Command(
        "move", "Move this host's member to a new address, keeping its data and ID.",
        [
            Flag("address", "HOST", "IP address or DNS name at which other hosts now reach this member.").once,
            Flag(
                "members", "NAME=HOST,...",
                "Instead, the new addresses of several members. Run the same command on each of their hosts."
            ).once,
            Flag("force", "Change this host's files although there is no quorum, so that quorate recover can run here."),
            Progress.timeoutFlag,
        ] + Confirmation.flags,
        notes: """
            Reissues the certificates, updates the URLs in member.yaml and backup.yaml, and restarts the member, which then updates \
            its peer URLs in the membership. The member need not be running, but it must form a quorum with the voters that respond \
            and those that --members names.
            """,
        examples: [
            "This host has a new address": "--address 10.0.8.13",
            "All hosts have new addresses: run this on each": "--members node1=10.0.8.21,node2=10.0.8.22,node3=10.0.8.23",
        ]
    ) { words, layout in
        let (timeout, old): (Int64, MemberConfiguration) = (try words.timeout(), try layout.managedMember())
        try MoveCommand(words: words, layout: layout, old: old, addresses: NewAddresses(words, name: old.name), timeout: timeout)
            .run()
    }

    let words: CommandWords
    let layout: HostLayout
    let old: MemberConfiguration
    let addresses: NewAddresses
    let timeout: Int64

    private var host: String { addresses.own }
    private var file: String { layout.configurationFile(.member) }
    private var pki: PKIDirectory { PKIDirectory(old.pkiDirectory) }

    private func run() throws {
        try layout.prepare(for: .member)
        guard HostLayout.hasData(old.dataDirectory) else {
            throw CommandFailure(
                "\(old.dataDirectory) holds no data to keep: run quorate leave --force, which deletes the member's own key and "
                    + "keeps the CA keys, and then init or join again")
        }
        let moved: MovedConfiguration = try MovedConfiguration(old, layout, host: host)
        // Before the queries, which the other members may refuse for a certificate that lacks the new address.
        let uses: [PKIDirectory.Use] = try certificatesToIssue(moved.configuration)
        let check: MoveCheck = try check(reissuing: uses, moved)
        let pending: PendingMove = PendingMove(pki, peerURLs: moved.peerURLs)
        CommandReport.merge(
            .fields([
                "name": .string(old.name), "member_id": .string(MemberIdentity.text(check.own.id)),
                "peer_urls": JSON(texts: moved.peerURLs),
            ]))
        defer { CommandReport.set("pending", .bool(pending.isRecorded)) }
        if moved.changes.isEmpty, Set(check.own.peerURLs) == Set(moved.peerURLs), !pending.isRecorded {
            return print("\(old.name) is already at \(host).")
        }
        let awaited: [MemberRecord] = try check.require(moved.peerURLs, needsQuorum: !words.isOn("force"))
        try requireFreePorts(moved.configuration)
        let backup: String? = try SmallFile.contentsIfPresent(layout.backupConfiguration).flatMap(moved.backupText)

        var plan: [String] = uses.map { "reissue \(pki.certificateFile($0)) for \(host)" }
        if backup != nil { plan.append("replace \(moved.oldHost) in \(layout.backupConfiguration)") }
        if !moved.changes.isEmpty { plan += ["set in \(file):"] + moved.changes.map { "  " + $0 } }
        if old.listenPeerURLs.contains(where: { $0.host == "0.0.0.0" }) {
            plan.append("note: the member still listens on all interfaces; to change that, edit the listen URLs in \(file)")
        }
        if layout.usesUnits { plan.append("restart \(HostUnits.member) and \(HostUnits.backup)") }
        if !layout.usesUnits, check.isRunning { plan.append("restart \(old.name)") }
        plan += check.moving.map { "look for \($0.label) at \($0.peerURLs.joined(separator: ","))" }
        plan.append("at its start, \(old.name) changes its peer URLs to \(moved.peerURLs.joined(separator: ","))")
        let risks: [String] = try risks(check)
        guard try Confirmation(words).approves(plan + risks, question: risks.isEmpty ? nil : "Move \(old.name)?") else { return }

        try HostLayout.asOwner(of: pki.path) {
            try pending.record(others: check.moving.reduce(into: [:]) { $0[MemberIdentity.text($1.id)] = $1.peerURLs })
            Progress.done("recorded the move")
            for use in uses {
                try reissue(use, moved, to: pki.certificateFile(use))
                Progress.done("reissued \(pki.certificateFile(use))")
            }
        }
        if let backup { try replace(layout.backupConfiguration, with: backup) }
        // Last, because a repeated command takes the old address from this file.
        if !moved.changes.isEmpty { try replace(file, with: moved.text) }
        if try !restart(isRunning: check.isRunning) {
            print("Start the member, which completes the move:\n  quorate member --config-file \(file.shellQuoted)")
        } else if awaited.isEmpty, check.formsQuorum {
            try awaitCommit(pending)
            print("\(old.name) is now at \(host).")
            warnUnlessReachable(moved.configuration)
        }
        if !awaited.isEmpty {
            print(
                "The move waits for \(awaited.map(\.label).joined(separator: ", ")): run the same command there, if you have not yet."
            )
        }
        if words.isOn("force"), !check.formsQuorum {
            print("The move needs a quorum. If the other voters are lost, run quorate recover now.")
        }
        if !layout.usesUnits { Progress.note("Restart the backup service, if it runs.") }
        Progress.note("Update the clients that name \(old.name)'s old address.")
        if !check.hasOtherVoters || !check.moving.isEmpty {
            Progress.note("A proxy that reaches no member any more needs quorate join with a token from quorate invite proxy.")
        }
    }

    /// Members may require that a peer's certificate names the address that it connects from, which the present one no longer does.
    private func check(reissuing uses: [PKIDirectory.Use], _ moved: MovedConfiguration) throws -> MoveCheck {
        var security: TLSClientSettings = HostMember.peerSecurity(old)
        guard uses.contains(.peer), security.certificateFile == pki.certificateFile(.peer) else {
            return try MoveCheck(old, layout, addresses, security)
        }
        security.certificateFile = pki.path + "/move-probe.pem"
        defer { unlink(security.certificateFile) }
        try HostLayout.asOwner(of: pki.path) { try reissue(.peer, moved, to: security.certificateFile) }
        return try MoveCheck(old, layout, addresses, security)
    }

    /// The member forms a quorum over the connections that it opens, so a move succeeds even to an address that leads nowhere.
    private func warnUnlessReachable(_ new: MemberConfiguration) {
        for address in new.initialAdvertisePeerURLs.compactMap({ try? EndpointAddress(parsing: $0.description) }) {
            guard case .failure(let problem) = MemberClient().members(atPeer: address, HostMember.peerSecurity(new)) else {
                continue
            }
            Progress.warn(
                "this host cannot reach its member at \(address) (\(problem.reason)): "
                    + "if other hosts cannot either, move it to an address that they can reach")
        }
    }

    /// What needs the operator's confirmation.
    private func risks(_ check: MoveCheck) throws -> [String] {
        let isForeign: Bool = try HostAddress.listening(for: host) == "0.0.0.0"
        let isHidden: Bool =
            HostAddress.isLoopback(host) && !old.initialAdvertisePeerURLs.contains { HostAddress.isLoopback($0.host) }
        return (isForeign ? ["\(host) is not an IP address of this host, so the member listens on all interfaces"] : [])
            + (isHidden ? ["other hosts cannot connect to \(host)"] : [])
            + (check.interruptsService ? ["the cluster has no quorum while the member restarts"] : [])
    }

    /// Throws if a certificate cannot follow: it is the operator's own, or its CA has name constraints.
    private func certificatesToIssue(_ configuration: MemberConfiguration) throws -> [PKIDirectory.Use] {
        let files: [(use: PKIDirectory.Use, path: String, urls: [EndpointURL])] = [
            (.server, configuration.clientSecurity.certificateFile, configuration.advertiseClientURLs),
            (.peer, configuration.peerSecurity.certificateFile, configuration.initialAdvertisePeerURLs),
        ]
        var uses: [PKIDirectory.Use] = []
        for (use, path, urls) in files where !path.isEmpty && urls.contains(where: { $0.host == host }) {
            if PrivateFile.exists(pki.keyFile(use.authority)), path == pki.certificateFile(use) {
                guard try pki.chainedAuthority(use.authority).permits(host: host) else {
                    throw CommandFailure("the name constraints of \(pki.bundleFile(use.authority)) forbid \(host)")
                }
                uses.append(use)
            } else if try !TLSPeerIdentity(certificateFile: path).isValid(for: host) {
                throw CommandFailure(
                    "\(path) is not valid for \(host): install a certificate that is, and run this command again")
            }
        }
        return uses
    }

    /// Ports that the member has had all along may be in its own use.
    private func requireFreePorts(_ new: MemberConfiguration) throws {
        let before: [EndpointURL] = old.listenPeerURLs + old.listenClientURLs
        for url in new.listenPeerURLs + new.listenClientURLs where !before.contains(url) && url.host != "0.0.0.0" {
            try HostAddress.requireFree(url.host, port: url.port)
        }
    }

    private func reissue(_ use: PKIDirectory.Use, _ moved: MovedConfiguration, to file: String) throws {
        // Local commands connect to the loopback address.
        let dropped: String? = moved.oldHost == "127.0.0.1" ? nil : moved.oldHost
        let path: String = pki.certificateFile(use)
        let names: [String] =
            (try? CertificateDetails(file: path)).map { $0.identity.dnsNames + $0.identity.ipAddresses.map(\.description) } ?? []
        try pki.issue(
            use, by: pki.authority(use.authority), member: old.name, hosts: [host], optionalHosts: names.filter { $0 != dropped },
            seconds: old.certificateLifetime, to: file)
    }

    private func replace(_ path: String, with text: String) throws {
        try FileAccess(of: path).write(Array(text.utf8), to: path)
        Progress.done("wrote \(path)")
    }

    /// False for a stopped member without a unit. No permit is requested, because the member may be cut off from the leader.
    private func restart(isRunning: Bool) throws -> Bool {
        if layout.usesUnits {
            // First, because a repeated command does nothing once the member has finished the move.
            try HostUnits.run(["--no-block", "try-restart", HostUnits.backup])
            try HostUnits.run(["--no-block", "restart", HostUnits.member])
        } else {
            guard isRunning else { return false }
            let socket: MemberClient = layout.socket(of: old)
            try socket.restartStatus(after: RestartRequest(.force, instance: socket.restartStatus().instance))
        }
        Progress.done("restarting \(old.name)")
        return true
    }

    private func awaitCommit(_ pending: PendingMove) throws {
        let log: String = layout.usesUnits ? "journalctl -u \(HostUnits.member)" : "its log"
        try Progress.retry(seconds: timeout) {
            guard pending.isRecorded else { return }
            // The unit may still show the failure at the old address.
            if layout.usesUnits, HostUnits.property("Job", of: HostUnits.member).isEmpty,
                HostUnits.property("ActiveState", of: HostUnits.member) == "failed"
            {
                throw CommandFailure("\(HostUnits.member) failed to start; see \(log), and run this command again")
            }
            throw EnrolmentError("\(old.name) has not updated the membership yet; if this lasts, see \(log)", .busy)
        }
    }
}
