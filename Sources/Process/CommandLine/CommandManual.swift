extension CommandTable {
    /// One section for each command, in the table's order.
    public var manual: [ManualSection] {
        let groups: [(group: FlagGroup, flags: [Flag])] = commands.flatMap(\.allFlags).groups
        return commands.map { command in
            if let original = original(of: command) {
                var section: ManualSection = ManualSection(usage(of: command), summary: command.summary)
                section.references = [("The same as ", usage(of: original), ".")]
                return section
            }
            var section: ManualSection = ManualSection(usage(of: command), summary: command.summary, flags: command.flags.own)
            (section.notes, section.examples) = (command.notes, examples(of: command))
            section.references = command.allFlags.groups.map { group, flags in
                let isWhole: Bool = groups.contains { $0.group == group && $0.flags.count == flags.count }
                return ("", group.title, isWhole ? "" : ": " + flags.map { "--" + $0.name }.joined(separator: ", "))
            }
            return section
        }
    }

    /// One section for each group of shared flags.
    public var sharedFlagsManual: [ManualSection] {
        commands.flatMap(\.allFlags).groups.map { ManualSection($0.group.title, summary: $0.group.summary, flags: $0.flags) }
    }

    /// The command that a tool offers again under its own name, as `ctl snapshot restore` does.
    private func original(of command: Command) -> Command? {
        commands.first { $0.path.count > 1 && $0.path[...] == command.path.dropFirst() && $0.summary == command.summary }
    }
}
