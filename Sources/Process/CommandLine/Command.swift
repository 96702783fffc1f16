public struct Flag: Sendable {
    /// Without dashes.
    public let name: String
    /// The one-letter shorthand, if there is one.
    public let letter: String?
    /// The placeholder for the value; nil for a Boolean flag.
    public let value: String?
    public var help: String
    /// The values that completion offers.
    public var choices: [String] = []
    /// The environment variable and the default of a daemon's setting.
    public var setting: (variable: String, defaultValue: String)?
    /// Nil unless a daemon's configuration file can have it.
    public var traits: SettingTraits?
    /// Whether a second value is an error. Otherwise the last one counts, as in etcd's tools.
    private(set) var takesOneValue = false
    /// The spelling that help recommends, if it is not ``name``.
    private(set) var newName: String?
    /// Nil for a command's own flag.
    var group: FlagGroup?

    public init(_ name: String, letter: String? = nil, _ value: String?, _ help: String) {
        self.name = name
        self.letter = letter
        self.value = value
        self.help = help
    }

    public init(_ name: String, _ help: String) { self.init(name, nil, help) }

    public init(_ name: String, scope traits: SettingTraits, _ value: String?, _ help: String) {
        self.init(name, value, help)
        self.traits = traits
    }

    /// For a flag of Quorate's own that selects data: dropping one of two values would act on less than was asked for.
    public var once: Flag {
        var flag = self
        flag.takesOneValue = true
        return flag
    }

    /// ``name`` keeps working, and remains the key of the value and of the setting in a file.
    public func renamed(_ newName: String) -> Flag {
        var flag: Flag = self
        flag.newName = newName
        return flag
    }

    public func shared(in group: FlagGroup) -> Flag {
        var flag: Flag = self
        flag.group = group
        return flag
    }

    public static let walDirectory = Flag("wal-dir", "DIRECTORY", "WAL directory, if outside the data directory.")

    /// The long names, the recommended one first.
    public var names: [String] { (newName.map { [$0] } ?? []) + [name] }

    public func isNamed(_ spelling: String) -> Bool { name == spelling || letter == spelling || newName == spelling }

    /// `-w, --write-out LAYOUT`
    var usage: String {
        (letter.map { "-\($0), " } ?? "") + "--" + names.joined(separator: ", --") + (value.map { " " + $0 } ?? "")
    }
}

/// One command: its parser, help, manual entry and completion all come from this declaration.
public struct Command: Sendable {
    /// Returns the exit code.
    public typealias Action = @Sendable (CommandCall) throws(CommandFailure) -> Int32
    /// What each example does, and its arguments after the command's name.
    public typealias Examples = KeyValuePairs<String, String>

    /// The words that select it: `["snapshot", "restore"]`.
    public var path: [String]
    public let operands: String
    public let summary: String
    public let flags: [Flag]
    /// Accepted too, but listed only by the tool's `options` command.
    let globalFlags: [Flag]
    public let notes: String
    public let examples: Examples
    /// Nil for an entry that only documents what another part of the program runs.
    let action: Action?

    /// - Parameter usage: the name in lower case, followed by the operands: `get KEY [END]`.
    public init(
        _ usage: String, _ summary: String, _ flags: [Flag] = [], globalFlags: [Flag] = [], notes: String = "",
        examples: Examples = [:], run action: Action? = nil
    ) {
        let words = usage.split(separator: " ").map(String.init)
        path = Array(words.prefix { $0.allSatisfy { $0.isLowercase || $0.isNumber || $0 == "-" } })
        operands = words.dropFirst(path.count).joined(separator: " ")
        self.summary = summary
        self.flags = flags
        self.globalFlags = globalFlags
        self.notes = notes
        self.examples = examples
        self.action = action
    }

    public var name: String { path.joined(separator: " ") }
    public var allFlags: [Flag] { flags + globalFlags }
}

/// A command with the arguments that it was given.
public struct CommandCall: Sendable {
    public let table: CommandTable
    public let command: Command
    /// Without the command's name.
    public let arguments: [String]

    /// - Parameter exitCode: for an invalid flag.
    public func words(exitCode: Int32 = 128) throws(CommandFailure) -> CommandWords {
        do { return try CommandWords(arguments, of: command) } catch {
            throw CommandFailure(error.description, exitCode: exitCode)
        }
    }

    /// Prints the usage and the examples on standard error, after the reason if there is one. Returns the exit code.
    public func failUsage(_ reason: CommandFailure? = nil) -> Int32 {
        CommandReport.setError(reason?.description ?? "missing or unexpected arguments")
        return fail((reason.map { "quorate: \($0)\n" } ?? "") + table.shortHelp(of: command), 2)
    }
}
