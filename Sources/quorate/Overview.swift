import CommandLine

/// The commands by task: the text of `quorate --help`, and the order of the reference.
enum Overview {
    struct Topic {
        let title: String
        /// The first word of a command's name, and what the commands with that word do.
        let rows: [(name: String, summary: String)]
    }

    private static let described: [Topic] = [
        Topic(
            title: "Use and inspect a cluster",
            rows: [
                ("ctl", "Run etcdctl's commands, and top, clients, slow, du, revert"),
                ("status", "Show the health of this host's member, proxy and backups"),
                ("console", "Open a web console for members, backups and keys"),
                ("debug", "Collect an archive for a bug report"),
            ]),
        Topic(
            title: "Set up and change a cluster",
            rows: [
                ("init", "Create a cluster, empty or --from a backup if all hosts are lost"),
                ("invite", "Print the command that adds a member or a proxy"),
                ("join", "Join as a member or a proxy, or --replace a dead host"),
                ("leave", "Remove a member or a proxy"),
                ("move", "Give this host's member a new address"),
                ("restart", "Restart members without losing the quorum"),
                ("cert", "Issue, list and revoke certificates; replace the CAs"),
                ("adopt-etcd", "Migrate this host from Debian's etcd-server"),
            ]),
        Topic(
            title: "Back up and recover",
            rows: [
                ("backup", "Take, list and verify backups; restore some keys from them"),
                ("restore", "Put the whole cluster back to an earlier time"),
                ("recover", "Continue with the surviving members after quorum loss"),
                ("repair", "Find a corrupt member, and repair it from the others"),
            ]),
        Topic(
            title: "Work on the files of a stopped member",
            rows: [
                ("check", "Check whether a member can start on a data directory"),
                ("snapshot", "Inspect or restore a snapshot file"),
                ("utl", "Run etcdutl's commands"),
            ]),
        Topic(
            title: "Run a daemon",
            rows: [
                ("member", "Run a cluster member, with etcd's flags"),
                ("proxy", "Run this host's failover proxy, show its status, or allow accounts"),
            ]),
    ]

    /// With a last topic for all remaining commands.
    static var topics: [Topic] {
        let named: [String] = described.flatMap(\.rows).map(\.name)
        return described + [Topic(title: "Other", rows: Commands.table.words().filter { !named.contains($0) }.map { ($0, "") })]
    }

    static var text: String {
        let width: Int = described.flatMap(\.rows).map(\.name.count).max() ?? 0
        let lists: [String] = topics.map { topic in
            topic.rows.allSatisfy(\.summary.isEmpty)
                ? "\(topic.title): \(topic.rows.map(\.name).joined(separator: ", "))\n"
                : "\(topic.title):\n" + CommandTable.list(topic.rows, nameWidth: width)
        }
        return """
            usage: quorate COMMAND

            \(lists.joined(separator: "\n"))
            Run quorate COMMAND --help for examples and flags. In an outage, start with
            quorate status and the manual's docs/runbook/README.md. Under the name etcd,
            etcdctl, etcdutl or benchmark, the program takes that tool's command line.

            """
    }
}
