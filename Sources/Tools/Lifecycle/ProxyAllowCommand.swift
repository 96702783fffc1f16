import CommandLine
import Configuration
import Enrolment
import LocalHost

/// `quorate proxy allow`: names the local accounts that may use this host's proxy.
public enum ProxyAllowCommand {
    public static let command: Command = Command(
        "proxy allow ACCOUNT...", "Let local accounts use this host's proxy.",
        [
            Flag("remove", "Remove the accounts from the list instead, and close their connections."),
            Flag("config-file", "FILE", "The proxy's configuration file. Default: that of this host's unit.").once,
        ],
        notes: """
            While the cluster has no authentication, a proxy with a certificate serves only root, its own user and these accounts. \
            Each of them can read and write all keys. ACCOUNT is a name, or a numeric ID as the host sees it. The command edits \
            allowed-users in the configuration file, and reloads the proxy. For clients on other hosts, see allow-remote-clients.
            """,
        examples: ["Let Patroni use the proxy": "postgres", "Shut out a container's user again": "--remove 1001"],
        operands: 1...Int.max
    ) { words, layout in
        let accounts: Set<String> = try AllowedUsersFile.accounts(in: words.others)
        let file = AllowedUsersFile(path: try path(words, layout))
        try words.isOn("remove") ? file.remove(accounts) : file.add(accounts)
        try file.reloadProxy()
    }

    private static func path(_ words: CommandWords, _ layout: HostLayout) throws -> String {
        if let path = words.values["config-file"] {
            try words.refuse("dir", because: "cannot be used with --config-file")
            return path
        }
        let path: String =
            (layout.usesUnits ? HostUnits.proxyConfiguration()?.configurationFile : nil) ?? layout.configurationFile(.proxy)
        guard !path.isEmpty else {
            throw CommandFailure(
                "the proxy's unit uses no configuration file: set QUORATE_PROXY_ALLOWED_USERS in \(HostLayout.Role.proxy.environmentFile), "
                    + "and restart it")
        }
        guard PrivateFile.exists(path) else { throw CommandFailure("\(path) does not exist: pass --dir or --config-file") }
        try layout.lock()
        return path
    }
}
