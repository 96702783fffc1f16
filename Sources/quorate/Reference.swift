import CommandLine

/// A generated part of the manual.
struct Reference {
    let title: String
    /// The table of contents, in Markdown.
    let contents: String
    let sections: [ManualSection]
}

extension Reference {
    init(_ title: String, _ sections: [ManualSection]) {
        self.init(title: title, contents: sections.map { "- \(Self.link($0))\n" }.joined(), sections: sections)
    }

    /// In the order of the overview, followed by the shared flags.
    static var commands: Reference {
        let entries: [(command: Command, section: ManualSection)] = Array(zip(Commands.table.commands, Commands.table.manual))
        var (contents, sections): (String, [ManualSection]) = ("", [])
        for topic in Overview.topics {
            contents += "- \(topic.title)\n"
            for (word, _) in topic.rows {
                let found: [(command: Command, section: ManualSection)] = entries.filter { $0.command.path.first == word }
                let links: [String] = found.map { ManualSection.link($0.command.name, to: $0.section.title) }
                contents += "  - \(links.joined(separator: ", "))\n"
                sections += found.map(\.section)
            }
        }
        let shared: [ManualSection] = Commands.table.sharedFlagsManual
        contents += "- Shared flags\n" + shared.map { "  - \(link($0))\n" }.joined()
        return Reference(title: "Commands", contents: contents, sections: sections + shared)
    }

    private static func link(_ section: ManualSection) -> String { ManualSection.link(section.title, to: section.title) }
}
