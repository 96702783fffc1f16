import ClusterAccess
import CommandLine
import LocalHost

/// The `backup restore` command that has the source, the cluster and the keys of a `ctl history` command.
struct RestoreCommandLine {
    /// The source and connection flags, with secrets.
    private(set) var arguments: [String] = []
    /// Quoted, and without secrets.
    private var printed: [String] = []
    private let selector: KeySelection.Selector
    private(set) var omitsSecret: Bool = false

    /// Backup commands read no contexts, and a variable may be set for one command only, so the values of both become flags.
    init(
        _ words: CommandWords, _ options: ControlOptions, _ selector: KeySelection.Selector,
        environment: (String) -> String? = ArgumentBytes.variable
    ) throws(CommandFailure) {
        self.selector = selector
        for flag in ArchivedHistory.sourceFlags {
            guard let value = words.values[flag.name] else { continue }
            guard !value.isEmpty else { throw .usage("--\(flag.name) must not be empty") }
            arguments.append("--\(flag.name)=\(value)")
            printed.append(Self.text(flag.name, value))
        }
        for flag in ControlOptions.flags where !["context", "write-out", "hex", "debug"].contains(flag.name) {
            let value: String = words.truth(flag.name)?.description ?? options.text(flag.name)
            guard !value.isEmpty else { continue }
            arguments.append("--\(flag.name)=\(value)")
            if flag.traits?.isSecret != true, flag.name != "user" || value.cut(at: ":").tail == nil {
                printed.append(Self.text(flag.name, value, isBoolean: flag.value == nil))
            } else if environment(ControlOptions.variable(flag.name)) != value {
                omitsSecret = true
                if flag.name == "user" { printed.append(Self.text("user", value.cut(at: ":").head)) }
            }
        }
    }

    /// The backup's ID selects the timeline. Unlike an added `--cluster-id`, it leaves the check for the wrong cluster in place.
    func text(backup: String, revision: Int64, for suggestion: HistoryFindings.Suggestion) -> String {
        let key: [UInt8] = suggestion.directory.count > selector.bytes.count ? suggestion.directory : selector.bytes
        let keys: String = Self.text(selector.isPrefix ? "prefix" : "exact-key", ArgumentBytes.text(key))
        let words: [String] = ["quorate backup restore \(backup) --revision \(revision)", keys] + printed + ["--into-cluster"]
        return (words + suggestion.flags).joined(separator: " ")
    }

    private static func text(_ name: String, _ value: String, isBoolean: Bool = false) -> String {
        "--\(name)" + (isBoolean || value.asFlag != nil ? "=" : " ") + value.shellQuoted
    }
}
