import Bytes
import CommandLine
import Glibc

/// Shows a command's plan, and decides whether it is carried out.
struct Confirmation {
    static let flags: [Flag] = [
        Flag("dry-run", "Show the plan, and change nothing."), Flag("yes", "Carry out the plan without asking."),
    ].shared(in: .common)

    private let isDryRun: Bool
    private let isGiven: Bool

    init(_ words: CommandWords) { (isDryRun, isGiven) = (words.isOn("dry-run"), words.isOn("yes")) }

    /// False after a dry run. Throws unless the operator agrees.
    /// - Parameters:
    ///   - question: nil for a plan that needs no confirmation.
    ///   - isChange: false if an earlier run has carried out the plan.
    func approves(_ plan: [String], question: String?, isChange: Bool = true) throws(CommandFailure) -> Bool {
        print((["Plan:"] + plan.map { "  " + $0 }).joined(separator: "\n"))
        fflush(nil)
        CommandReport.set("plan", .array(plan.map(JSON.string)))
        if isDryRun, isChange { CommandReport.markChanged() }
        guard !isDryRun else { return false }
        guard let question, !isGiven else { return true }
        guard isatty(STDIN_FILENO) == 1 else { throw CommandFailure("nothing was changed: to confirm this plan, add --yes") }
        _ = fail("\(question) Type yes to continue: ", 0)
        guard readLine().map({ TextLines.trimmed($0) }) == "yes" else { throw CommandFailure("nothing was changed") }
        return true
    }
}
