import Addresses
import CommandLine
import Enrolment
import Formation
import Glibc

/// `quorate join --peers`: joins as a proxy, unless this host already is one.
struct RepeatableJoin {
    private let client: PeerClient
    private let proxy: ProxyJoin
    private let words: CommandWords
    private let isDryRun: Bool
    private let timeout: Int64

    init(_ words: CommandWords, _ layout: HostLayout) throws {
        guard words.others.isEmpty else { throw CommandFailure.usage("pass either a token or --peers") }
        try words.refuse("token-file", "replace", "voter", "standby", because: "cannot be used with --peers, which joins a proxy")
        let options = try NodeOptions(words)
        (self.words, isDryRun, timeout) = (words, words.isOn("dry-run"), try words.timeout())
        client = try PeerClient(words.peers(defaultPort: nil), words.secret(for: .proxy), name: options.name)
        proxy = try ProxyJoin(options, words, layout)
    }

    func run() throws {
        try Progress.retry(seconds: isDryRun ? 0 : timeout) {
            let survey: PeerSurvey = try client.survey()
            if let reason = survey.twoClusters { throw CommandFailure(reason) }
            // Any member will do, and a fleet should not queue at the leader.
            guard let (peer, cluster) = survey.members.filter(\.cluster.isServing).randomElement() ?? survey.members.first else {
                return try runWithoutMember(survey)
            }
            let token: JoinToken = try client.offer(for: TokenRequest(), from: peer).token
            let lineage: [UInt64] = (survey.reports[peer]?.predecessors ?? []) + [cluster.id]
            if let present = proxy.completed, present.mayFollow(lineage), present.knows(any: token.addresses),
                try present.rejection(by: token.addresses) == nil
            {
                return try keep()
            }
            if isDryRun { try proxy.checkSwitch(for: token, lineage: lineage) }
            HostAction.join.announce(words, "join the cluster as a proxy")
            if !isDryRun { try proxy.run(token, timeout: min(timeout, 20), seeds: token.addresses) }
        }
    }

    /// A proxy that works needs neither the secret nor a running cluster.
    private func runWithoutMember(_ survey: PeerSurvey) throws {
        let reason: String = survey.refusal ?? (["no peer has a running member"] + survey.silence).joined(separator: "; ")
        if let present = proxy.completed, !words.isOn("switch-cluster") || present.knows(any: client.peers.addresses) {
            if let rejection = try? present.rejection(by: present.endpoints) {
                throw EnrolmentError(
                    "this proxy must join again (\(rejection)), but \(reason)", survey.refusal == nil ? .busy : .refused)
            }
            Progress.warn(reason)
            return try keep()
        }
        guard survey.refusal == nil else { throw CommandFailure(reason) }
        guard isDryRun else {
            // A fleet that boots with the members must leave them time to find each other.
            sleep(1)
            throw EnrolmentError(reason, .busy)
        }
        HostAction.wait.announce(words, "wait, and then join as a proxy, because " + reason)
    }

    private func keep() throws {
        let missing: [String] = proxy.missingAccounts.sorted()
        if missing.isEmpty {
            HostAction.keep.announce(words, "this host has joined as a proxy")
        } else {
            HostAction.allow.announce(words, "let \(missing.joined(separator: ", ")) use the proxy")
        }
        if !isDryRun { try proxy.allowAccounts(reloads: true) }
    }
}
