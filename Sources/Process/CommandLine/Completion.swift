/// Shells whose completions can be made.
public enum CompletionShell: String, CaseIterable, Sendable {
    case bash, zsh, fish, powershell

    public static let names = "bash, zsh, fish or powershell"

    /// A script that completes a table's commands and their flags.
    /// - Parameter dynamic: a subcommand that completes its own command line.
    public func script(for table: CommandTable, dynamic: String? = nil) -> String {
        let commands = table.words().filter { $0 != dynamic }.map { CompletedCommand($0, table) }
        let query = dynamic.map { (name: $0, lines: self.query("\(table.program) \($0)")) }
        let script = CompletionScript(program: table.program, commands: commands, dynamic: query)
        switch self {
        case .bash: return script.bash
        case .zsh: return script.zsh
        case .fish: return script.fish
        case .powershell: return script.powershell
        }
    }
}

/// What may follow the first word after the program's name.
struct CompletedCommand {
    let name: String
    /// Second words.
    let words: [String]
    private(set) var flags: [Flag] = []

    init(_ word: String, _ table: CommandTable) {
        name = word
        words = table.words(after: [word])
        for flag in table.commands.filter({ $0.path[0] == word }).flatMap(\.allFlags) {
            for spelling in flag.names where !flags.contains(where: { $0.name == spelling }) {
                var offered: Flag = Flag(spelling, flag.value, flag.help)
                offered.choices = flag.choices
                flags.append(offered)
            }
        }
    }
}

extension Flag {
    /// The help's first sentence or clause, without the characters that shells interpret.
    var shortHelp: String {
        let text = Array(help + " ")
        let end = text.indices.dropLast().first { ".;".contains(text[$0]) && text[$0 + 1] == " " } ?? text.count - 1
        return String(text[..<end].filter { !"'[]:\"$`\\".contains($0) })
    }
}

struct CompletionScript {
    let program: String
    let commands: [CompletedCommand]
    /// The subcommand that completes its own command line, and the lines that run it.
    let dynamic: (name: String, lines: String)?

    var names: [String] { (dynamic.map { [$0.name] } ?? []) + commands.map(\.name) }

    var bash: String {
        let query = dynamic.map { "    if [ \"${COMP_WORDS[1]}\" = \($0.name) ]; then\n\($0.lines)\n    fi\n" } ?? ""
        var text = """
            # bash completion of \(program)
            _\(program)() {
                local word="${COMP_WORDS[COMP_CWORD]}" before="${COMP_WORDS[COMP_CWORD-1]}" flags="" words=""
                COMPREPLY=()
                if [ "$COMP_CWORD" -eq 1 ]; then
                    COMPREPLY=($(compgen -W "\(names.joined(separator: " "))" -- "$word"))
                    return
                fi
            \(query)    case "${COMP_WORDS[1]}:$before" in

            """
        for command in commands {
            for flag in command.flags where !flag.choices.isEmpty {
                text +=
                    "    \(command.name):--\(flag.name)) COMPREPLY=($(compgen -W \"\(flag.choices.joined(separator: " "))\" -- \"$word\")); return ;;\n"
            }
        }
        text += "    esac\n    case \"${COMP_WORDS[1]}\" in\n"
        for command in commands where !command.flags.isEmpty || !command.words.isEmpty {
            text += "    \(command.name)) flags=\"\(command.flags.map { "--" + $0.name }.joined(separator: " "))\""
            text += " words=\"\(command.words.joined(separator: " "))\" ;;\n"
        }
        return text + """
                esac
                if [ "$COMP_CWORD" -eq 2 ] && [ -n "$words" ]; then COMPREPLY=($(compgen -W "$words" -- "$word")); fi
                case "$word" in
                -*) COMPREPLY+=($(compgen -W "$flags" -- "$word")) ;;
                *) [ "${#COMPREPLY[@]}" -gt 0 ] || COMPREPLY=($(compgen -f -- "$word")) ;;
                esac
            }
            complete -o filenames -F _\(program) \(program)

            """
    }

    var zsh: String {
        var text =
            "#compdef \(program)\n\nif (( CURRENT == 2 )); then\n    compadd \(names.joined(separator: " "))\n    return\nfi\n"
        text += "local command=$words[2]\nshift words\n(( CURRENT-- ))\ncase $command in\n"
        if let dynamic { text += "\(dynamic.name))\n\(dynamic.lines)\n;;\n" }
        for command in commands where !command.flags.isEmpty || !command.words.isEmpty {
            text += "\(command.name))\n"
            if !command.words.isEmpty {
                text += "    if (( CURRENT == 2 )); then compadd \(command.words.joined(separator: " ")); fi\n"
            }
            text += "    _arguments \\\n"
            for flag in command.flags {
                let words = flag.choices.isEmpty ? "_files" : "(\(flag.choices.joined(separator: " ")))"
                text += "        '--\(flag.name)[\(flag.shortHelp)]\(flag.value != nil ? ":value:\(words)" : "")' \\\n"
            }
            text += "        '*:file:_files'\n    ;;\n"
        }
        return text + "*) _files ;;\nesac\n"
    }

    var fish: String {
        var text = "# fish completion of \(program)\n"
        text += dynamic?.lines ?? ""
        for name in names { text += "complete -c \(program) -n __fish_use_subcommand -f -a \(name)\n" }
        for command in commands {
            let condition = "-n '__fish_seen_subcommand_from \(command.name)'"
            if !command.words.isEmpty {
                text += "complete -c \(program) \(condition) -a '\(command.words.joined(separator: " "))'\n"
            }
            for flag in command.flags {
                let words = flag.choices.isEmpty ? "" : " -f -a '\(flag.choices.joined(separator: " "))'"
                text +=
                    "complete -c \(program) \(condition) -l \(flag.name)\(flag.value != nil ? " -r" : "")\(words) -d '\(flag.shortHelp)'\n"
            }
        }
        return text
    }
}
