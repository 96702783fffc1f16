import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Glibc
import Host
import LinuxHost
import LocalHost
import MemberAccess
import MemberControl
import Synchronization

/// `quorate restart`: restarts members without losing the quorum.
public enum RestartCommand {
    public static let command: Command = Command(
        "restart", "Restart this host's member, or all members, without losing the quorum.",
        [
            Flag("cluster", "Restart all members one after another, the leader last."),
            Flag("no-wait", "Schedule the restart and return; quorate status shows what it is waiting for."),
            Flag("force", "Restart at once, even if the cluster loses its quorum."),
            Flag("dir", "DIRECTORY", "Restart the member that runs with DIRECTORY/member.yaml, instead of the unit's."),
            Flag("timeout", "DURATION", "How long a member may take to return after it has stopped (default 5m)."),
        ],
        notes: """
            The member validates its new configuration, then waits until the other healthy voters form a quorum. \
            With one or two voters it restarts at once, with a warning. Interrupting the command cancels a restart that has \
            not begun. Exit status: 0 if the members have returned or the restart is scheduled, otherwise 1.
            """,
        examples: [
            "Apply a change to this host's member.yaml": "",
            "Restart all members, one at a time": "--cluster",
        ], run: run
    ).reporting(canChange: true)

    private static let isInterrupted: Atomic<Bool> = Atomic(false)

    private static func run(_ call: CommandCall) throws(CommandFailure) -> Int32 {
        let words = try call.words()
        guard words.others.isEmpty else { throw .usage("restart takes no arguments") }
        let (isForced, waits) = (words.isOn("force"), !words.isOn("no-wait"))
        guard !words.isOn("cluster") || (waits && !isForced) else {
            throw .usage("--cluster cannot be combined with --force or --no-wait")
        }
        guard let timeout = try? DurationText.parse(words.values["timeout"] ?? "5m"), timeout > .zero else {
            throw .usage("--timeout takes a positive duration, such as 90s or 10m")
        }
        CommandReport.merge(.fields(["restarted": .array([]), "scheduled": .array([])]))
        let directory = words.values["dir"]
        let configuration = try validatedConfiguration(in: directory)
        ProcessSignals.onTermination { isInterrupted.store(true, ordering: .relaxed) }
        let local = MemberClient(dataDirectory: directory == nil ? nil : configuration?.dataDirectory)
        var round = RestartRound(timeout: timeout, Surroundings(local))
        switch try round.surroundings.send(RestartRequest(.status)) {
        case .status(let own) where words.isOn("cluster"): try round.restartAll(seenBy: own)
        case .status(let own): try round.restart(nil, own, isForced: isForced, waits: waits)
        case .refused(let reason): throw CommandFailure(reason)
        case .unreachable(let reason), .unsupported(let reason):
            guard directory == nil, !words.isOn("cluster"), let configuration, HostUnits.isRunning(HostUnits.member) else {
                throw CommandFailure(reason)
            }
            if let own = try UnitRestart(configuration, round.surroundings).run(isForced: isForced, waits: waits) {
                try round.restart(nil, own, isForced: isForced, waits: waits)
            }
        }
        return 0
    }

    /// nil on a host without the unit's environment file.
    private static func validatedConfiguration(in directory: String?) throws(CommandFailure) -> MemberConfiguration? {
        do throws(ConfigurationError) {
            let configuration: MemberConfiguration? =
                if let directory {
                    try MemberConfiguration.read(["--config-file", directory + "/member.yaml"], environment: [:])
                } else { try HostMember.readConfiguration(from: UnitRestart.environmentFile) }
            if let configuration { try PathCheck(isUnit: directory == nil).run(configuration) }
            // A member of an earlier release does not check this.
            try configuration?.requireManagedCertificates()
            return configuration
        } catch {
            throw CommandFailure("the member was not restarted, because its configuration is invalid: \(error.message)")
        }
    }

    static func record(_ name: String, hasReturned: Bool) {
        CommandReport.markChanged()
        CommandReport.append(hasReturned ? "restarted" : "scheduled", .string(name))
    }

    fileprivate static func pause() -> Bool {
        usleep(250_000)
        return !isInterrupted.load(ordering: .relaxed)
    }
}

extension Surroundings {
    fileprivate init(_ local: MemberClient) {
        self.init(
            send: local.send, now: SystemClock.now, pause: RestartCommand.pause, report: { print($0) })
    }
}
