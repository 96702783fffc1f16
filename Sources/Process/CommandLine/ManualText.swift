import Bytes

/// One command, or one group of settings, in a manual page or a reference document.
public struct ManualSection {
    public let title: String
    let summary: String
    let flags: [Flag]
    var notes = ""
    var examples: [String] = []
    /// Other sections that apply: the words before the title, the title, and the words after it.
    var references: [(before: String, title: String, after: String)] = []

    public init(_ title: String, summary: String = "", flags: [Flag] = []) {
        self.title = title
        self.summary = summary
        self.flags = flags
    }

    public var roff: String {
        var text = ".SS \(Self.roff(title))\n" + (summary.isEmpty ? "" : Self.roff(summary) + "\n")
        if !examples.isEmpty { text += ".PP\n.RS\n.nf\n" + examples.map { Self.roff($0) + "\n" }.joined() + ".fi\n.RE\n" }
        for flag in flags {
            let letter = flag.letter.map { "\\fB\(Self.roff("-" + $0))\\fR, " } ?? ""
            let value = flag.value.map { " \\fI\(Self.roff($0))\\fR" } ?? ""
            let names: String = flag.names.map { "\\fB\(Self.roff("--" + $0))\\fR" }.joined(separator: ", ")
            text += ".TP\n\(letter)\(names)\(value)\n\(Self.roff(flag.help))\n"
            guard let (variable, usual) = flag.setting else { continue }
            text += Self.roff((usual.isEmpty ? "" : "Default: \(usual). ") + "Variable: \(variable).\n")
        }
        for (before, title, after) in references {
            text += ".PP\n\(Self.roff(before))\\fB\(Self.roff(title))\\fR\(Self.roff(after))\n"
        }
        return notes.isEmpty ? text : text + ".PP\n\(Self.roff(notes))\n"
    }

    public var markdown: String {
        let hasTraits: Bool = flags.allSatisfy { $0.traits != nil }
        let columns: [String] = [
            ["Flag"], flags.first?.setting == nil ? [] : ["Variable", "Default"],
            hasTraits ? ["Scope", "Applied by", "Secret"] : [], ["Description"],
        ].flatMap(\.self)
        let rows = flags.map { flag -> [String] in
            let literals = [flag.usage] + (flag.setting.map { [$0.variable, $0.defaultValue] } ?? [])
            let traits: [String] = flag.traits.map { [$0.scope.rawValue, $0.timing.rawValue, $0.isSecret ? "yes" : ""] } ?? []
            return literals.map { $0.isEmpty ? "" : "`\($0)`" } + (hasTraits ? traits : []) + [Self.markdown(flag.help)]
        }
        let table = ([columns, columns.map { _ in "---" }] + rows).map { cells in
            "| " + cells.map { $0.replacing("|", with: "\\|") }.joined(separator: " | ") + " |"
        }
        // Indented lines of the notes are samples.
        let paragraphs = [
            "## " + title, Self.markdown(summary), notes.replacing("\n  ", with: "\n\n    "),
            examples.isEmpty ? "" : (["```sh"] + examples + ["```"]).joined(separator: "\n"),
            flags.isEmpty ? "" : table.joined(separator: "\n"),
            references.map { "- " + $0.before + Self.link($0.title, to: $0.title) + $0.after }.joined(separator: "\n"),
        ]
        return paragraphs.filter { !$0.isEmpty }.map { "\n\($0)\n" }.joined()
    }

    /// A Markdown link to the section with that title, whose anchor follows GitHub's rules.
    public static func link(_ text: String, to title: String) -> String {
        let anchor: String = title.lowercased().filter { $0.isLetter || $0.isNumber || "-_ ".contains($0) }
        return "[\(text)](#\(anchor.replacing(" ", with: "-")))"
    }

    private static func roff(_ text: String) -> String {
        let escaped = text.replacing("\\", with: "\\e").replacing("-", with: "\\-").replacing("'", with: "\\(aq")
        return escaped.hasPrefix(".") ? "\\&" + escaped : escaped
    }

    private static func markdown(_ text: String) -> String { text.replacing("*", with: "\\*").replacing("<", with: "\\<") }
}
