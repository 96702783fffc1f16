import CommandLine
import Configuration
import Enrolment
import Glibc
import LinuxHost
import LocalHost

/// `quorate proxy allow`: names the local accounts that may use this host's proxy.
public enum ProxyAllowCommand {
    public static let command = Command(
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
        try prepare(file.path)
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
        return path
    }

    private static func prepare(_ path: String) throws {
        let disk = LinuxDisk()
        guard PrivateFile.exists(path) else { throw CommandFailure("\(path) does not exist, so no proxy is set up there") }
        guard access(disk.parent(of: disk.resolve(path)), W_OK) == 0 else {
            throw CommandFailure("cannot edit \(path) (\(String(cString: strerror(errno)))): run this as root")
        }
        // The same lock as that of a join, which edits the file too.
        let directory: String = disk.parent(of: try HostLayout.absolute(path))
        try HostLayout(directory: directory == "/etc/quorate" ? nil : directory).lock(waits: true)
        guard try ProxyConfiguration.read(["--config-file", path], environment: [:])?.lendingListeners.isEmpty == false else {
            throw CommandFailure(
                "a proxy with \(path) checks no accounts: it has no certificate, uses tcp mode, or requires certificates of its clients"
            )
        }
    }
}
