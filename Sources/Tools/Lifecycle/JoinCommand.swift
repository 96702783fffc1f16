import Bytes
import CommandLine
import Enrolment
import LinuxHost

/// `quorate join`: makes this host a member or a proxy, as the token says.
enum JoinCommand {
    static let command: Command = Command(
        "join [TOKEN]", "Join a cluster as a member or a proxy, with a token from quorate invite.",
        [
            Flag("token-file", "FILE", "Read the token from this file, or from standard input if FILE is -."),
            Flag(
                "replace", "NAME", "Remove this member first, which must not be responding. Its name and address may be reused."
            ).once,
            Flag("voter", "Become a voter even as the second member; then both hosts are needed for a quorum."),
            Flag("standby", "Stay a learner, as a copy at a second site that is never promoted automatically."),
            Flag("allow-user", "ACCOUNT", "Let this local account use the proxy: a name or a numeric ID. May be repeated."),
            Flag("switch-cluster", "Move this host's proxy although its present cluster still responds."),
            Flag("peers", "LIST", "Join as a proxy without a token, through these hosts from quorate init --peers.").once,
            Flag("secret-file", "FILE", "With --peers: the workers' secret, from quorate invite proxy --secret-file.").once,
            Flag("dry-run", "With --peers: show the plan, and change nothing."), Progress.timeoutFlag,
        ] + NodeOptions.flags,
        notes: """
            A member joins as a learner, and becomes a voter when it has caught up. The second member waits for a third. \
            After an interruption, run the same command again.
            """,
        examples: [
            "Join, as the token says, as a member or a proxy": "TOKEN",
            "Join as a proxy that Patroni may use": "TOKEN --allow-user postgres",
            "Take the place of a dead host": "TOKEN --replace node3",
            "On every worker, as often as you like": "--peers 10.0.0.1,10.0.0.2,10.0.0.3 --secret-file workers.secret",
        ], operands: 0...1
    ) { words, layout in
        guard try !words.usesPeers() else { return try RepeatableJoin(words, layout).run() }
        try words.refuse("dry-run", because: "requires --peers")
        let (token, options) = (try token(words), try NodeOptions(words))
        if words.isOn("standby"), words.isOn("voter") { throw CommandFailure.usage("pass either --standby or --voter") }
        if words.isOn("standby"), token.role == .proxy {
            throw CommandFailure.usage("--standby needs a member token, but this is a proxy token")
        }
        if token.role == .member { try words.refuse("switch-cluster", "allow-user", because: "needs a proxy token") }
        guard token.role == .proxy else { return try MemberJoin(token, options, words, layout).run() }
        if words.values["replace"] != nil || words.isOn("voter") {
            throw CommandFailure.usage("--replace and --voter need a member token, but this is a proxy token")
        }
        try ProxyJoin(options, words, layout).run(token, timeout: words.timeout())
    }

    private static func token(_ words: CommandWords) throws -> JoinToken {
        guard words.others.isEmpty != (words.values["token-file"] == nil) else {
            throw CommandFailure.usage("pass either a token or --token-file")
        }
        guard let path = words.values["token-file"] else { return try JoinToken(parsing: TextLines.trimmed(words.others[0])) }
        let bytes = try SmallFile.contents(path == "-" ? "/dev/stdin" : path)
        do {
            // The file may hold all that `invite` printed.
            let all = try TextLines.lines(bytes).flatMap { $0.split(whereSeparator: \.isWhitespace) }.map(String.init)
            let tokens = Set(all.filter { $0.hasPrefix(JoinToken.prefix) })
            guard tokens.count <= 1 else { throw EnrolmentError("the file holds several tokens") }
            return try JoinToken(parsing: tokens.first ?? "")
        } catch { throw CommandFailure("\(path): \(error)") }
    }
}
