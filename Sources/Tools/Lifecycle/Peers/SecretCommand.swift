import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import Formation
import MemberAccess

/// The forms of `quorate invite` that manage the peer list and the secrets.
struct SecretCommand {
    static let flags: [Flag] = [
        Flag(
            "secret-file", "FILE",
            "The members' secret. For member, it replaces both of the cluster's secrets. For proxy, print the workers' secret that is derived from it; this needs no cluster."
        ).once,
        Flag("peers", "LIST", "For member: replace the list of hosts that may join with the secret.").once,
        Flag("disable-secret", "Switch this role's secret off for good. Tokens keep working."),
    ]

    private static let titles: KeyValuePairs<JoinToken.Role, String> = [.member: "members", .proxy: "workers"]

    let role: JoinToken.Role
    let words: CommandWords
    let layout: HostLayout

    static func isRequested(_ words: CommandWords) -> Bool {
        flags.contains { words.values[$0.name] != nil || words.isOn($0.name) }
    }

    func run() throws {
        try words.refuse("ttl", because: "applies only to tokens")
        if role == .proxy { try words.refuse("peers", because: "applies only to members") }
        if words.isOn("disable-secret") {
            try words.refuse("peers", "secret-file", because: "cannot be used with --disable-secret")
        } else if role == .proxy {
            return printProxySecret(try words.secret(for: .member).proxyText)
        }
        let configuration: MemberConfiguration = try layout.managedMember()
        let (pki, client): (PKIDirectory, MemberClient) = (
            PKIDirectory(configuration.pkiDirectory), layout.socket(of: configuration)
        )
        guard pki.issuesCertificates else {
            throw CommandFailure("\(pki.path) has no CA key, so hosts can join only with tokens")
        }
        guard let list = try client.members() else {
            throw CommandFailure("this host's member is not running: start it, or use another member's host")
        }
        var record: ClusterRecord = try HostLayout.asOwner(of: pki.path) { try pki.record { throw $0 } }
        guard let policy = try changedPolicy(record, pki, port: configuration.advertiseClientURLs.first?.port) else {
            return print("The cluster has no secret.")
        }
        if policy != record.policy {
            guard try client.send(.admit(policy)) else {
                throw CommandFailure("this host's member has stopped, or is an older release: run quorate restart first")
            }
            Progress.done("stored the change on this host")
            layout.storeRecordWithBackups()
        }
        var confirmed: Int = 0
        for member in list.members where !member.name.isEmpty {
            if try confirm(policy, at: member, client, pki), !member.isLearner { confirmed += 1 }
            if !member.clientURLs.contains(where: policy.peers.contains) {
                Progress.warn("\(member.name) at \(PeerList.text(member.clientURLs)) is not in the list")
            }
        }
        record.policy = policy
        Self.report(record)
        if words.values["secret-file"] != nil, policy.refusal(of: policy.keys.proxy, .proxy, in: record) != nil {
            Progress.warn("only a new secret admits workers again")
        }
        guard 2 * confirmed > list.members.count(where: { !$0.isLearner }) else {
            throw CommandFailure(
                "only a minority has the change, so it could be lost: start or upgrade the others, and run this again")
        }
    }

    /// Prints nothing for a cluster without a secret.
    static func report(_ record: ClusterRecord) {
        guard let policy = record.policy else { return }
        CommandReport.set("peers", JSON(texts: policy.peers))
        print("peers: " + PeerList.text(policy.peers))
        for (role, title) in titles {
            let refusal: String? = policy.refusal(of: policy.keys[role], role, in: record)
            CommandReport.set("\(role)_secret_enabled", .bool(refusal == nil))
            print("new \(title): " + (refusal ?? "the secret is enabled"))
        }
    }

    /// A line for each secret that another command's change of the record would disable.
    static func plan(_ pki: PKIDirectory, change: (inout ClusterRecord) -> Void) -> [String] {
        let before: ClusterRecord = pki.record { _ in }
        guard let policy = before.policy else { return [] }
        var after: ClusterRecord = before
        change(&after)
        return titles.filter { role, _ in
            policy.refusal(of: policy.keys[role], role, in: before) == nil
                && policy.refusal(of: policy.keys[role], role, in: after) != nil
        }.map { "disable the \($0.value)' secret: set a new one with quorate invite member --secret-file FILE" }
    }

    private func printProxySecret(_ text: String) {
        CommandReport.set("secret", .string(text))
        print(text)
    }

    private func changedPolicy(_ record: ClusterRecord, _ pki: PKIDirectory, port: UInt16?) throws -> PeerPolicy? {
        guard !words.isOn("disable-secret") else {
            var policy: PeerPolicy? = record.policy
            policy?.disable(role)
            return policy
        }
        guard record.policy != nil || words.values["peers"] != nil && words.values["secret-file"] != nil else {
            throw CommandFailure("the cluster has no secret yet: pass both --peers and --secret-file")
        }
        var policy: PeerPolicy = record.policy ?? PeerPolicy()
        if words.values["peers"] != nil { policy.set(peers: try words.peers(defaultPort: port).urls) }
        guard words.values["secret-file"] != nil else { return policy }
        let secret: JoinSecret = try words.secret(for: .member)
        if let weakness = secret.weakness, secret.publicKey != record.policy?.keys.member { throw CommandFailure(weakness) }
        try HostLayout.asOwner(of: pki.path) {
            if let stage = try pki.rotation()?.stage, stage < .switched, let advice = stage.advice {
                throw CommandFailure("no secret can be set now, because \(advice)")
            }
            try policy.set(secret.keys(sealedBy: pki), in: record)
        }
        return policy
    }

    /// False for a member that cannot have the change yet.
    private func confirm(_ policy: PeerPolicy, at member: MemberList.Entry, _ client: MemberClient, _ pki: PKIDirectory) throws
        -> Bool
    {
        do {
            return try Progress.retry(seconds: 30, reports: false) {
                let report: HolderReport
                do { report = try client.holders(at: member.clientURLs, pki, listsConnected: true) } catch let error
                    as EnrolmentError
                    where error.kind == .unreachable
                {
                    Progress.warn(
                        "\(member.name) does not respond: it uses the old secrets and list until it reaches another member")
                    return false
                }
                guard let stored = report.policy else {
                    Progress.warn("\(member.name) runs a release without secrets: it fetches the change after its upgrade")
                    return false
                }
                guard PeerPolicy(stored)?.includes(policy) == true else { throw EnrolmentError("it has not stored it", .busy) }
                return true
            }
        } catch {
            throw CommandFailure(
                "\(member.name) did not confirm the change (\(error)): check that it reaches the others, "
                    + "and run this command again")
        }
    }
}
