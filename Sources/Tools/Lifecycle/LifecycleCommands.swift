import Bytes
import CommandLine
import Configuration
import DataFiles
import Glibc
import LinuxHost

/// The commands that create, grow and shrink a cluster.
public enum LifecycleCommands {
    public static let commands: [Command] = [
        InitCommand.command, InviteCommand.command, JoinCommand.command, LeaveCommand.command, MoveCommand.command,
        CertificateCommand.command, RevocationCommands.list, RevocationCommands.revoke, RotationCommand.command,
        CertificateAdoption.command,
    ]
}

extension FlagGroup {
    static let common: FlagGroup = FlagGroup("Common flags", "Of the commands that set up, change or recover a cluster.")
}

extension Command {
    /// A command that also takes `--dir` and `--write-out`.
    /// - Parameter isAudited: false for a command that never changes anything.
    init(
        _ usage: String, _ summary: String, _ flags: [Flag], notes: String, examples: Examples,
        operands: ClosedRange<Int> = 0...0, isAudited: Bool = true,
        action: @escaping @Sendable (CommandWords, HostLayout) throws -> Void
    ) {
        let directory = Flag(
            "dir", "DIRECTORY", "Use this directory for configuration, certificates and data, and touch no unit.")
        self.init(usage, summary, flags + [directory, CommandReport.flag].shared(in: .common), notes: notes, examples: examples) {
            (call) throws(CommandFailure) in
            if isAudited { CommandReport.set("steps", .array([])) }
            let words: CommandWords
            do throws(CommandFailure) { words = try call.words() } catch { return call.failUsage(error) }
            guard operands.contains(words.others.count) else { return call.failUsage() }
            ProcessSignals.onTermination {
                ScratchDirectory.removeAll()
                let interruption = CommandFailure("interrupted; run the same command again to finish it", exitCode: 130)
                _exit(CommandReport.finish(interruption.report()))
            }
            let layout: HostLayout = try HostLayout(directory: words.values["dir"])
            // `leave` removes the configuration, and `join` creates it.
            let before: MemberConfiguration? = try? layout.member()
            var failure: CommandFailure?
            do { try action(words, layout) } catch {
                failure = (error as? ConfigurationError).map { CommandFailure($0.message) } ?? CommandFailure(reason: error)
            }
            // Configuration management repeats this on every run.
            let isRepetition: Bool =
                failure == nil && (words.values["peers"] ?? words.values["secret-file"]) != nil && !CommandReport.hasChanged
            if isAudited, !isRepetition, !words.isOn("dry-run"), let member = (try? layout.member()) ?? before {
                let name: String = usage.split(separator: " ").prefix { $0.first?.isLowercase == true }.joined(separator: " ")
                CommandAudit(name, words).record(at: member, layout, error: failure?.description)
            }
            if let failure { throw failure }
            return 0
        }
        self = reporting(canChange: isAudited)
    }
}

extension CommandWords {
    /// nil if the flag was not given.
    func seconds(_ name: String) throws(CommandFailure) -> Int64? {
        guard let text = values[name] else { return nil }
        guard let seconds = (try? DurationText.parseAllowingDays(text))?.components.seconds, seconds > 0 else {
            throw .usage("--\(name) \(GoText.quoted(text)): expected a duration from 1s to 65535d, such as 30m, 12h or 7d")
        }
        return seconds
    }

    func port(_ name: String) throws(CommandFailure) -> UInt16? {
        guard let text = values[name] else { return nil }
        guard let port = UInt16(text), port > 0 else { throw .usage("--\(name) \(GoText.quoted(text)): expected 1 to 65535") }
        return port
    }

    /// The absolute paths of flags that go together; nil if none was given.
    func files(_ names: String...) throws(CommandFailure) -> [String]? {
        let paths = names.compactMap { values[$0] }
        guard !paths.isEmpty else { return nil }
        guard paths.count == names.count else {
            throw .usage(names.map { "--" + $0 }.joined(separator: ", ") + " must be given together")
        }
        return try paths.map(HostLayout.absolute)
    }
}
