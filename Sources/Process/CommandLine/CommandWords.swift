import Bytes

/// The flags and operands of a command, which may come in any order.
public struct CommandWords: Equatable, Sendable {
    /// By the flags' full names. The values of a repeatable flag are joined with commas.
    public private(set) var values: [String: String] = [:]
    /// Every value of each flag, in order.
    private var allValues: [String: [String]] = [:]
    /// The Boolean flags that were given.
    private var truths: [String: Bool] = [:]
    public private(set) var others: [String] = []
    /// How many of the others stood before a `--`.
    public private(set) var separator: Int?

    /// Flags that may be given several times.
    private static let lists: Set<String> = ["endpoints", "encrypt-to", "allow-user"]

    public init(_ arguments: [String], of command: Command) throws(CommandFailure) {
        var scanner = FlagScanner(arguments, command.allFlags, .cobra)
        func next() throws(CommandFailure) -> FlagScanner.Token? {
            do { return try scanner.next() } catch { throw .usage(error.message(.cobra)) }
        }
        while let token = try next() {
            switch token {
            case .flag(let flag, let value): try set(flag, value)
            case .operand(let word): others.append(word)
            case .separator: separator = others.count
            case .help: break
            }
        }
        if command.operands == "FILE", let path = others.first { try Self.checkFileName(path) }
    }

    private mutating func set(_ flag: Flag, _ value: String) throws(CommandFailure) {
        guard flag.value != nil else {
            guard let truth = Bool(goText: value) else {
                let quoted = GoText.quoted(value)
                throw .usage(
                    "invalid argument \(quoted) for \"--\(flag.name)\" flag: strconv.ParseBool: parsing \(quoted): invalid syntax"
                )
            }
            truths[flag.name] = truth
            return
        }
        if flag.value == "FILE" || flag.value == "DIRECTORY" { try Self.checkFileName(value) }
        if flag.takesOneValue, let first = values[flag.name], first.argumentBytes != value.argumentBytes {
            let both = [first, value].map { GoText.quoted($0.argumentBytes) }.joined(separator: " and ")
            throw .usage("--\(flag.names.joined(separator: " or --")) may be given only once, but got \(both)")
        }
        allValues[flag.name, default: []].append(value)
        let before = Self.lists.contains(flag.name) ? values[flag.name] : nil
        values[flag.name] = before.map { $0 + "," + value } ?? value
    }

    /// Paths are passed on as UTF-8, so such a name would silently become another one.
    private static func checkFileName(_ path: String) throws(CommandFailure) {
        guard path.argumentBytes.elementsEqual(path.utf8) else {
            throw .usage("\(GoText.quoted(path.argumentBytes)): file names must be UTF-8")
        }
    }

    /// The values of a flag that may be repeated, and whose values may contain commas.
    public func all(_ name: String) -> [String] { allValues[name] ?? [] }

    /// The value of a Boolean flag; nil if it was not given.
    public func truth(_ name: String) -> Bool? { truths[name] }

    public func isOn(_ name: String) -> Bool { truths[name] == true }
}
