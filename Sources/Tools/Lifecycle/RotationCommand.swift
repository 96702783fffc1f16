import Bytes
import CommandLine
import Enrolment
import Glibc
import Host
import LinuxHost

/// `quorate cert rotate-ca`: replaces both CAs on all members and proxies.
struct RotationCommand {
    static let command: Command = Command(
        "cert rotate-ca", "Replace both CAs on all members and proxies, without downtime.",
        [Flag("finish", "Stop accepting the old CAs, and close the connections that rely on them."), Progress.timeoutFlag]
            + Confirmation.flags,
        notes: """
            Run it on a member's host, while all members are running. Only the members and proxies whose keys the plan shows \
            follow; others need a token. Then give each client new files from quorate cert issue, and run it with --finish.
            """,
        examples: [
            "Switch to new CAs, and keep accepting the old ones": "",
            "When all clients have new certificates, stop accepting the old CAs": "--finish",
        ]
    ) { words, layout in
        let command = RotationCommand(
            cluster: try RotatingCluster(layout, timeout: words.timeout()), confirmation: Confirmation(words),
            timeout: try words.timeout())
        try words.isOn("finish") ? command.finish() : command.begin()
        if !words.isOn("dry-run") { layout.storeRecordWithBackups() }
    }

    /// Proxies ask once a minute.
    private static let proxySeconds: Int64 = 75

    let cluster: RotatingCluster
    let confirmation: Confirmation
    let timeout: Int64

    private var coordinator: RotationCoordinator<RotatingCluster> { RotationCoordinator(cluster.pki, cluster) }

    private func begin() throws {
        let members: [RotatingCluster.Member] = try cluster.survey()
        let (rotation, isNew): (Rotation, Bool) = try coordinator.planBeginning(members)
        let proxies: [RotationReport.User] = oldUsers(members, rotation).filter { $0.holder.kind == .proxy }
        let fingerprints: [String] = proxies.compactMap(\.proxy)
        try coordinator.requireCapacity(of: members, for: fingerprints, in: rotation)
        let origin: String? = members.first { $0.key == rotation.origin }?.name
        var plan: [String] = [
            isNew
                ? "create a new client CA and a new peer CA"
                : "continue the rotation that was begun on \(origin ?? "a host that is not a member")"
        ]
        plan += members.sorted { $0.name < $1.name }.map { "give the new CA keys to member \($0.name), key \($0.key)" }
        plan += proxies.map { "give a new certificate to \(Self.describe($0))" }
        plan += [
            "destroy the old CA keys on every member: no copy is kept",
            "invalidate all tokens; a proxy that is not listed needs a new one",
            "keep accepting certificates from the old CAs until quorate cert rotate-ca --finish",
        ]
        if isNew { plan += SecretCommand.plan(cluster.pki) { $0.retiredAuthorities.insert($0.authority) } }
        warnOfUnknownOrigin(members, rotation)
        report(members, oldUsers(members, rotation))
        let isChange: Bool = isNew || !proxies.isEmpty || members.contains { $0.report.stage != .switched }
        guard try confirmation.approves(plan, question: "Do these keys belong to your hosts?", isChange: isChange) else { return }
        try coordinator.begin(rotation, isNew: isNew, proxies: fingerprints)
        if isChange { CommandReport.markChanged() }
        try awaitProxies(Set(fingerprints), rotation)
        print("Give each client new files from quorate cert issue. Then run:\n  quorate cert rotate-ca --finish")
    }

    private func finish() throws {
        let members: [RotatingCluster.Member] = try cluster.survey()
        guard let rotation = try coordinator.planFinish(members) else { return print("the last rotation is finished") }
        let users: [RotationReport.User] = oldUsers(members, rotation)
        report(members, users)
        var plan: [String] = ["reject all certificates from the old CAs, including those of holders that are not connected now"]
        // A member's key may be connected through both old CAs.
        let disconnections: [String] = users.map {
            "disconnect \(Self.describe($0)), which still uses the old CA and needs "
                + Self.remedy(for: $0.holder.kind)
        }
        plan += Set(disconnections).sorted()
        if users.isEmpty { plan.append("no connected proxy or client still uses the old CA") }
        plan.append("close all other connections from the old CAs: members, backup services and proxies reconnect by themselves")
        for member in members where member.report.mayOmitUsers {
            Progress.warn("\(member.name) has more proxies and clients than its release can list, so the plan may leave some out")
        }
        for key in rotation.members where !members.contains(where: { $0.key == key }) {
            Progress.warn(
                "the member with key \(key) has left, but may have the new CA keys: unless you trust that host, "
                    + "finish this rotation and begin another")
        }
        warnOfUnknownOrigin(members, rotation)
        guard try confirmation.approves(plan, question: "Reject the old CAs?") else { return }
        try coordinator.finish(rotation, abandoning: users.compactMap(\.proxy))
    }

    /// Only a warning, because a rotation must be completed before the next one can begin.
    private func warnOfUnknownOrigin(_ members: [RotatingCluster.Member], _ rotation: Rotation) {
        guard !members.contains(where: { $0.key == rotation.origin }) else { return }
        Progress.warn(
            "this rotation was begun by key \(rotation.origin), which is not a member's. That host knows the new CA keys: "
                + "unless you trust it, finish this rotation and begin another")
    }

    private func report(_ members: [RotatingCluster.Member], _ users: [RotationReport.User]) {
        CommandReport.set("members", .array(members.map { .strings(["name": $0.name, "key": $0.key]) }))
        CommandReport.set(
            "old_ca_users", .array(users.map { .strings(["kind": "\($0.holder.kind)", "name": $0.holder.name, "key": $0.key]) }))
    }

    /// Without the current members and the proxies that have their new certificates, because these can reconnect.
    private func oldUsers(_ members: [RotatingCluster.Member], _ rotation: Rotation) -> [RotationReport.User] {
        let id: String = rotation.id
        let keys: [String] = members.map(\.key)
        let users: Set<RotationReport.User> = Set(members.flatMap(\.report.users)).filter {
            $0.holder.kind != .member || !keys.contains($0.key)
        }
        let followers: Set<String> = Set(members.filter { $0.report.id == id }.flatMap(\.report.followers))
            .union(users.filter { $0.authority == id }.compactMap(\.proxy))
        return users.filter { $0.authority != id && $0.proxy.map(followers.contains) != true }
            .map { (text: Self.describe($0), user: $0) }.sorted { $0.text < $1.text }.map(\.user)
    }

    private func awaitProxies(_ proxies: Set<String>, _ rotation: Rotation) throws {
        guard !proxies.isEmpty else { return }
        Progress.note("waiting for the proxies to fetch their certificates, which takes up to a minute")
        var late: [RotationReport.User] = []
        let end: Instant = SystemClock.now() + .seconds(min(timeout, Self.proxySeconds))
        while SystemClock.now() < end {
            // A long report is expensive for the members.
            sleep(1 + UInt32(clamping: proxies.count / 10_000))
            late = oldUsers(try cluster.retry { try cluster.members(listsUsers: true) }, rotation)
                .filter { $0.proxy.map(proxies.contains) == true }
            if late.isEmpty { return Progress.done("the proxies have certificates from the new CA") }
        }
        for proxy in late {
            Progress.warn("\(Self.describe(proxy)) has not followed yet: see its log, and upgrade it if it runs an older release")
        }
    }

    private static func remedy(for kind: Holder.Kind) -> String {
        switch kind {
        case .client: "new files from quorate cert issue"
        case .proxy: "a new token, unless it has joined again"
        case .member: "a token to join: its key is not a current member's"
        }
    }

    private static func describe(_ user: RotationReport.User) -> String {
        "\(user.holder.kind) \(GoText.quoted(user.holder.name)) (key \(user.key))"
    }
}
