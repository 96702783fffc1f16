import Bytes
import CommandLine

/// What `init --peers` or `join --peers` does on this host.
enum HostAction: String {
    case bootstrap, join, replace, start, allow
    /// Only in a dry run.
    case wait
    case keep = "none"

    func announce(_ words: CommandWords, _ text: String) {
        CommandReport.set("action", .string(rawValue))
        guard self != .keep else { return print("Nothing to change: \(text).") }
        if words.isOn("dry-run") { CommandReport.markChanged() }
        CommandReport.set("plan", .array([.string(text)]))
        print("Plan: " + text)
    }
}
