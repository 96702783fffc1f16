import Bytes

extension CommandTable {
    private static let width: Int = 80

    /// The help of one command, or the list of a group's commands. An empty path lists all commands.
    public func help(_ path: [String]) -> String {
        if let command = commands.first(where: { $0.path == path }) { return help(of: command) }
        let listed: [Command] = commands.filter { $0.path.starts(with: path) }
        return "usage: \(([program] + path).joined(separator: " ")) COMMAND\n\n"
            + Self.list(listed.map { ($0.name, $0.summary) }, nameWidth: listed.map(\.name.count).max() ?? 0)
            + "\nRun \(([program] + path).joined(separator: " ")) COMMAND --help for details.\n"
    }

    /// The help of the command that the arguments name, or else the list of those with the same first word; nil if there is none.
    public func fullHelp(_ arguments: [String]) -> String? {
        let found = command(leading: arguments).map { [$0] } ?? commands.filter { $0.path.first == arguments.first }
        return found.first.map { found.count == 1 ? help(of: $0) : help([$0.path[0]]) }
    }

    /// Names and their summaries in two columns.
    public static func list(_ rows: [(name: String, summary: String)], nameWidth: Int) -> String {
        rows.map { row in "  " + row.name + wrapped(row.summary, indent: nameWidth + 4).dropFirst(row.name.count + 2) }.joined()
    }

    func usage(of command: Command) -> String {
        [name, command.name, command.operands, command.allFlags.isEmpty ? "" : "[flags]"].filter { !$0.isEmpty }
            .joined(separator: " ")
    }

    /// A comment and a command line for each example.
    func examples(of command: Command) -> [String] {
        command.examples.flatMap { purpose, arguments in
            ["# " + purpose, [name, command.name, arguments].filter { !$0.isEmpty }.joined(separator: " ")]
        }
    }

    /// For a usage error, whose reason the full help would push off the screen.
    func shortHelp(of command: Command) -> String {
        invoked(
            "usage: \(usage(of: command))\n" + exampleSection(command) + "\nRun \(name) \(command.name) --help for details.\n")
    }

    private func help(of command: Command) -> String {
        var text: String = invoked("usage: \(usage(of: command))\n\n") + paragraph(command.summary)
        if !command.notes.isEmpty { text += "\n" + paragraph(command.notes) }
        text += invoked(exampleSection(command))
        if !command.flags.own.isEmpty { text += "\nFlags:\n" + described(command.flags.own) }
        for (group, flags) in command.flags.groups {
            if let other = group.describedBy, other != "\(name) \(command.name)" {
                text +=
                    "\n\(group.title) (see \(invoked(other)) --help):\n"
                    + paragraph(flags.map { "--" + $0.name }.joined(separator: ", "))
            } else {
                text += "\n\(group.title):\n" + described(flags)
            }
        }
        if !command.globalFlags.isEmpty { text += invoked("\nRun \(name) options to list the global flags.\n") }
        return text
    }

    private func exampleSection(_ command: Command) -> String {
        command.examples.isEmpty ? "" : "\nExamples:\n" + examples(of: command).map { "  \($0)\n" }.joined()
    }

    private func described(_ flags: [Flag]) -> String {
        flags.map { "  \($0.usage)\n" + Self.wrapped(invoked($0.help), indent: 6) }.joined()
    }

    private func paragraph(_ text: String) -> String { Self.wrapped(invoked(text), indent: 2) }

    private func invoked(_ text: String) -> String { text.replacing(name, with: program) }

    /// Lines that are indented already are samples, and stay as they are.
    private static func wrapped(_ text: String, indent: Int) -> String {
        var lines: [String] = []
        for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
            let words: [Substring] = line.hasPrefix(" ") ? [line] : line.split(separator: " ")
            var current: String = String(words.first ?? "")
            for word in words.dropFirst() {
                if indent + current.count + 1 + word.count > width {
                    lines.append(exchange(&current, with: String(word)))
                } else {
                    current += " " + word
                }
            }
            lines.append(current)
        }
        return lines.map { String(repeating: " ", count: indent) + $0 + "\n" }.joined()
    }
}
