/// The two Go libraries whose command lines etcd's programs have.
public enum FlagConvention: Sendable {
    /// The `flag` package, which the member uses: at most two dashes, and `-h` or `-help` unless they are defined.
    case go
    /// cobra and pflag, which the tools use: a shorthand may have its value attached, as in `-wjson`.
    case cobra
}

public enum FlagError: Error, Equatable {
    case syntax(String)
    case unknown(String, suggestion: String?)
    case missingValue(String)

    /// As that library words it.
    public func message(_ convention: FlagConvention) -> String {
        switch self {
        case .syntax(let word): "bad flag syntax: \(word)"
        case .unknown(let name, let suggestion):
            (convention == .go ? "flag provided but not defined: -" : "unknown flag: --") + name
                + (suggestion.map { " (did you mean --\($0)?)" } ?? "")
        case .missingValue(let name): "flag needs an argument: \(convention == .go ? "-" : "--")\(name)"
        }
    }
}

/// Splits a command line into flags and operands, one at a time, so that the first error is the one reported.
/// It accepts `--name value` and `--name=value` with one dash or two. Everything after `--` is an operand.
public struct FlagScanner {
    public enum Token {
        /// A Boolean flag without a value has the value `true`.
        case flag(Flag, String)
        case operand(String)
        /// `--`
        case separator
        case help
    }

    private var rest: ArraySlice<String>
    private let flags: [Flag]
    private let convention: FlagConvention
    private var isPastSeparator = false

    public init(_ arguments: [String], _ flags: [Flag], _ convention: FlagConvention) {
        rest = arguments[...]
        self.flags = flags
        self.convention = convention
    }

    public mutating func next() throws(FlagError) -> Token? {
        guard let word = rest.popFirst() else { return nil }
        guard !isPastSeparator, var (name, value) = word.asFlag else { return .operand(word) }
        if word == "--" {
            isPastSeparator = true
            return .separator
        }
        if convention == .go, name.isEmpty || word.hasPrefix("---") { throw .syntax(word) }
        if value == nil, !word.hasPrefix("--"), !flags.contains(where: { $0.isNamed(name) }), let first = name.first,
            flags.contains(where: { $0.letter == String(first) && $0.value != nil })
        {
            (name, value) = (String(first), String(name.dropFirst()))
        }
        guard let flag = flags.first(where: { $0.isNamed(name) }) else {
            if convention == .go, name == "help" || name == "h" { return .help }
            throw .unknown(name, suggestion: Suggestion.nearest(to: name, among: flags.flatMap(\.names)))
        }
        if value == nil { value = flag.value == nil ? "true" : rest.popFirst() }
        guard let value else { throw .missingValue(name) }
        return .flag(flag, value)
    }
}
