import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Daemon
import Enrolment
import Glibc
import LinuxHost
import MemberAccess
import TLS

/// `quorate cert list` and `quorate cert revoke`.
enum RevocationCommands {
    static let list: Command = Command(
        "cert list", "List the connected proxies and clients, those that expire soon, and the revoked names.", [],
        notes: "Run it on a running member's host. A holder that is not connected is not listed, but can be revoked.",
        examples: ["See who is connected, before you revoke a name": ""],
        isAudited: false, action: runList)

    static let revoke: Command = Command(
        "cert revoke NAME", "Revoke every certificate of a proxy or client, and close its connections.", Confirmation.flags,
        notes: "Run it on a running member's host. The name can never be used again, and earlier tokens stop working.",
        examples: ["Lock out the proxy of a compromised worker": "node5"],
        operands: 1...1, action: runRevoke)

    private static let waitSeconds: Int = 30

    private struct Cluster {
        let pki: PKIDirectory
        let list: MemberList
        let client: MemberClient

        init(_ layout: HostLayout) throws {
            let configuration: MemberConfiguration = try layout.managedMember()
            pki = PKIDirectory(configuration.pkiDirectory)
            guard pki.issuesCertificates else {
                throw CommandFailure("\(pki.path) has no CA key: revoke with your own CA, and set client-crl-file")
            }
            client = layout.socket(of: configuration)
            guard let list = try client.members() else {
                throw CommandFailure("this host's member is not running: start it, or use another member's host")
            }
            self.list = list
        }

        /// The report is nil for a member that is down.
        /// - Parameter unable: is told of a member that responds, but cannot enforce revocations. Its report is nil too.
        func survey(unable: (MemberList.Entry, _ problem: String) throws -> Void) throws -> [(
            member: MemberList.Entry, report: HolderReport?
        )] {
            try list.members.map { member in
                for _ in 0..<RevocationCommands.waitSeconds {
                    do throws(EnrolmentError) {
                        let report: HolderReport = try client.holders(at: member.clientURLs, pki, listsConnected: true)
                        if !report.isComplete {
                            Progress.warn("\(member.label) has more proxies and clients than its release can list")
                        }
                        return (member, report)
                    } catch {
                        if error.kind == .unreachable, !error.suggestsOlderMember { break }
                        guard error.kind == .busy else {
                            try unable(member, "\(member.label) cannot enforce revocations (\(error))")
                            break
                        }
                        sleep(1)
                    }
                }
                return (member, nil)
            }
        }
    }

    private static func runList(_ words: CommandWords, _ layout: HostLayout) throws {
        var connections: [Holder: [String]] = [:]
        var revoked: Set<String> = []
        var unable: Set<String> = []
        let cluster: Cluster = try Cluster(layout)
        let survey: [(member: MemberList.Entry, report: HolderReport?)] = try cluster.survey { member, problem in
            unable.insert(member.id)
            Progress.warn("\(problem), and its connections are not listed: etcd and older releases serve revoked names")
        }
        // A member whose key is unknown is recognized by its name.
        let keys: [String] = survey.compactMap { $0.report?.key }
        let names: [String] = survey.filter { ($0.report?.key ?? "").isEmpty }.map(\.member.name)
        for (member, report) in survey {
            if report == nil, !unable.contains(member.id) {
                Progress.warn("\(member.label) did not respond, so its connections are not listed")
            }
            let strangers: [Holder] = (report?.members ?? []).filter { user in
                // Another issuer's certificate has a subject instead of a name, and may be any such member's.
                !keys.contains(user.key) && !names.contains { $0 == user.holder.name || !NodeName.isValid(user.holder.name) }
            }
            .map(\.holder)
            for holder in Set((report?.connected ?? []) + strangers) { connections[holder, default: []].append(member.label) }
            revoked.formUnion(report?.revoked ?? [])
        }
        let hosts: [String] = cluster.pki.record { _ in }.hostKeys.revokedHosts.sorted()
        let lines: [String] =
            connections.map {
                "\($0.key.kind) \(GoText.quoted($0.key.name)): connected to \($0.value.sorted().joined(separator: ", "))"
                    + ($0.key.kind == .member
                        ? ", but its key is not a current member's: only quorate cert rotate-ca shuts it out" : "")
            }
            + revoked.map { "revoked \(GoText.quoted($0))" }
            + hosts.map { "revoked the keys of the former member \(GoText.quoted($0))" }
        print(lines.isEmpty ? "no proxy or client is connected, and no name is revoked" : lines.sorted().joined(separator: "\n"))
        CommandReport.merge(
            .fields([
                "connected": .array([]), "expiring": .array([]), "revoked": JSON(texts: revoked.sorted()),
                "revoked_hosts": JSON(texts: hosts),
                "rotating": .bool(survey.contains { $0.report?.stage.advice != nil }),
            ]))
        for (holder, members) in connections.sorted(by: { $0.key.name < $1.key.name }) {
            CommandReport.append(
                "connected",
                .fields([
                    "kind": .string("\(holder.kind)"), "name": .string(holder.name),
                    "connected_to": JSON(texts: members.sorted()),
                ]))
        }
        let expiring: [String: Int64] = cluster.client.expiringClients(
            at: survey.filter { $0.report != nil }.map(\.member.clientURLs), cluster.pki.adminCredentials.settings)
        for (name, expiry) in expiring.sorted(by: { ($0.value, $0.key) < ($1.value, $1.key) }) where !revoked.contains(name) {
            CommandReport.append("expiring", .fields(["name": .string(name), "expires": .string(TimeText.text(expiry))]))
            let validity: String = ExpirySummary.text(notAfter: expiry, now: SystemClock.wallSeconds())
            print("WARNING: the certificate of client \(GoText.quoted(name)) \(validity): renew it, and let the client reconnect")
        }
        if let advice = survey.compactMap({ $0.report?.stage }).sorted().compactMap(\.advice).first { print(advice) }
        SecretCommand.report(cluster.pki.record { _ in })
    }

    private static func runRevoke(_ words: CommandWords, _ layout: HostLayout) throws {
        let name: String = words.others[0]
        let quoted: String = GoText.quoted(name)
        guard Revocations.isValid(name) else { throw CommandFailure.usage("NAME: expected 1 to 64 characters") }
        let cluster = try Cluster(layout)
        let pki: PKIDirectory = cluster.pki
        let survey: [(member: MemberList.Entry, report: HolderReport?)] = try cluster.survey { _, problem in
            throw CommandFailure("\(problem): \(EnrolmentError.olderMemberRemedy)")
        }
        let servingMember: [String] = survey.filter { $0.report?.members.contains { $0.holder.name == name } == true }.map(
            \.member.label)
        let connected: [String] = survey.filter { $0.report?.connected.contains { $0.name == name } == true }.map(\.member.label)
        let down: [String] = survey.filter { $0.report == nil }.map(\.member.label)
        guard survey.contains(where: { $0.member.id == cluster.list.ownID && $0.report != nil }) else {
            throw CommandFailure("this host's member does not respond at its client URL: see quorate status")
        }
        let enforcing: EnforcingMembers = HostLayout.asOwner(of: pki.path) { EnforcingMembers(pki) }
        if let unknown = survey.first(where: { $0.report == nil && !enforcing.contains($0.member.clientURLs) })?.member.label {
            throw CommandFailure(
                "\(unknown) is down, and this member has not seen it enforce revocations: if it runs etcd or an older release, "
                    + "upgrade it first. Otherwise start it, use another member's host, or remove it with quorate leave \(unknown)"
            )
        }
        var plan: [String] = [
            "reject every certificate of a proxy or client named \(quoted), permanently",
            connected.isEmpty
                ? "close no connection, because no such proxy or client has one: check the name with quorate cert list"
                : "close its connections to \(connected.joined(separator: ", "))",
            "invalidate all proxy tokens and unused member tokens",
            "not affect members' certificates, including those from cert issue --member: "
                + "quorate leave NAME or quorate cert rotate-ca shuts them out",
            "not affect a user \(quoted): if authentication is enabled, its password still works with another certificate",
        ]
        if cluster.list.members.contains(where: { $0.name == name }) {
            plan.append("leave the member \(quoted) as it is: it has the CA keys, so only new CAs can shut it out")
        }
        plan += SecretCommand.plan(pki) { $0.revoked.insert(name) }
        if name == "root" {
            plan.append("WARNING: no client certificate for root can ever be issued again; each member's admin.pem keeps working")
        }
        let stillServed: String? =
            servingMember.isEmpty
            ? nil
            : "a member's certificate named \(quoted) stays connected to \(servingMember.joined(separator: ", ")), "
                + "and keeps its access: to shut it out, run quorate cert rotate-ca"
        if let stillServed { plan.append("WARNING: " + stillServed) }
        plan += down.map { "\($0) is down: it fetches the revocation when it starts" }
        if 2 * down.count >= survey.count {
            plan.append(
                "WARNING: no majority will have the name. If the running members are lost before the others start, revoke it again"
            )
        }
        let isNew: Bool = survey.contains { $0.report?.revoked.contains(name) == false }
        CommandReport.merge(
            .fields(["name": .string(name), "connected_to": JSON(texts: connected), "members_down": JSON(texts: down)]))
        guard try Confirmation(words).approves(plan, question: "Revoke \(quoted)?", isChange: isNew) else { return }

        if try !cluster.client.send(.revoke(name)) { try store(name, in: pki) }
        Progress.done("stored the revocation on this host", isChange: isNew)
        layout.storeRecordWithBackups()
        var pending: [MemberList.Entry] = survey.filter { $0.report != nil }.map(\.member)
        for _ in 0..<waitSeconds {
            pending.removeAll { (try? cluster.client.holders(at: $0.clientURLs, pki))?.revoked.contains(name) == true }
            guard !pending.isEmpty else {
                Progress.done("revoked \(quoted) for proxies and clients", isChange: isNew)
                if let stillServed { Progress.warn(stillServed) }
                return
            }
            sleep(1)
        }
        throw CommandFailure(
            "the revocation is stored, but \(pending.map(\.label).joined(separator: ", ")) did not confirm it: "
                + "check that the members reach each other, and run this command again")
    }

    /// For a member of an earlier release, and one that has just stopped.
    private static func store(_ name: String, in pki: PKIDirectory) throws {
        try HostLayout.asOwner(of: pki.path) {
            var revocations: Revocations = try pki.revocations()
            guard !revocations.names.contains(name) else { return }
            try revocations.add([name])
            try pki.store(revocations)
        }
    }
}
