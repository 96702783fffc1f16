import Configuration
import Daemon
import Glibc
import Host
import LinuxHost
import Member
import PageStore
import Synchronization
import Telemetry

/// The damage that made a running member execute itself again. It is handed over in the environment, so that a start by anybody else
/// examines the data afresh.
public struct RepairRequest: Sendable {
    /// Repairs in a row, without a successful verification between them. A disk that damages every copy must not cause an endless loop.
    static let attemptLimit = 3
    private static let variable = "_QUORATE_REPAIR"
    private static let lostEntries: Substring = "lost-entries"

    let attempt: Int
    let damage: MemberFailure

    /// To be called once, before other threads are started, because it changes the environment.
    public static func take() -> RepairRequest? {
        guard let value = getenv(variable).map({ String(cString: $0) }) else { return nil }
        unsetenv(variable)
        let parts = value.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, let attempt = Int(parts[0]) else { return nil }
        let words: [Substring] = parts[1].split(separator: " ")
        guard words.count == 3, words[0] == lostEntries, let commit = UInt64(words[1]), let last = UInt64(words[2]) else {
            return RepairRequest(attempt: attempt, damage: .store(String(parts[1])))
        }
        return RepairRequest(attempt: attempt, damage: .raft(.commitOutOfRange(commit: commit, last: last)))
    }

    var environment: String {
        guard case .raft(.commitOutOfRange(let commit, let last)) = damage else {
            return "\(Self.variable)=\(attempt) \(damage.description.prefix(1000))"
        }
        return "\(Self.variable)=\(attempt) \(Self.lostEntries) \(commit) \(last)"
    }
}

/// Carries out and reports the remedies for damage, before the member starts (`--auto-repair`, `--auto-replace`).
final class AutomaticRepair: Sendable {
    private let configuration: MemberConfiguration
    private let log: Log
    private let metrics: MemberMetrics
    private let notifier: ServiceNotifier
    /// Set if this process image was executed in order to repair the page file.
    let request: RepairRequest?
    /// Repairs since the data was last verified.
    private let repairAttempts: Mutex<Int>

    init(
        _ request: RepairRequest?, _ configuration: MemberConfiguration, _ log: Log, _ metrics: MemberMetrics,
        _ notifier: ServiceNotifier
    ) {
        (self.request, self.configuration, self.log, self.metrics, self.notifier) = (
            request, configuration, log, metrics, notifier
        )
        repairAttempts = Mutex(request?.attempt ?? 0)
    }

    func dataIsVerified() { repairAttempts.withLock { $0 = 0 } }

    /// Returns whether the page file was replaced. Throws if the log is damaged too.
    func repair(_ damage: String, canRun: Bool, _ opener: DirectoryOpener, _ network: PeerNetwork, _ doorkeeper: Doorkeeper)
        throws(MemberFailure) -> Bool
    {
        guard let directory = try DamagedDirectory(LinuxDisk(), configuration.directory, options: PageFileOptions()) else {
            return false
        }
        let settings: MemberSettings = opener.settings(memberID: directory.log.memberID, clusterID: directory.log.clusterID)
        if directory.triesRebuilding(canRun: canRun), rebuild(directory, settings, after: damage, doorkeeper) { return true }
        guard directory.triesCopying(canRun: canRun) else { return false }
        let id = LogValue.id(directory.log.memberID)
        log.warn(
            "the page file is corrupt; fetching a copy from the other members", ["local-member-id": id, "error": .string(damage)])
        let ticket: String = doorkeeper.issueTicket()
        defer { doorkeeper.withdrawTicket() }
        let shell = RecoveryShell(
            directory, network, ticket: ticket, progress: reporter(of: "repairing the page file", doorkeeper))
        let copy: (database: ArrivedDatabase, source: UInt64)
        do throws(RepairProblem) { copy = try shell.run(canRun: canRun) } catch {
            metrics.server.automaticRepairs.labelled("failed").increment()
            log.error("cannot repair the page file", ["local-member-id": id, "error": .string(error.reason)])
            // An attempt that only lacked the other members does not count.
            repairAttempts.withLock { $0 = error.isLasting ? RepairRequest.attemptLimit : $0 - 1 }
            return false
        }
        let kept = try directory.install(copy.database, from: copy.source, settings)
        metrics.server.automaticRepairs.labelled("repaired").increment()
        log.warn(
            "replaced the corrupt page file with a copy from another member",
            [
                "local-member-id": id, "source": .id(copy.source), "index": .int(copy.database.index),
                "damaged-file": .string(kept),
            ])
        return true
    }

    private func rebuild(
        _ directory: DamagedDirectory, _ settings: MemberSettings, after damage: String, _ doorkeeper: Doorkeeper
    )
        -> Bool
    {
        log.warn("the page file is corrupt; rebuilding it from the write-ahead log", ["error": .string(damage)])
        let report: (String) -> Void = reporter(of: "repairing the page file", doorkeeper)
        do throws(RepairProblem) {
            let kept: String = try directory.rebuild(settings) { report("applied the WAL up to entry \($0)") }
            metrics.server.automaticRepairs.labelled("rewritten").increment()
            log.warn("rebuilt the corrupt page file without a loss; check the disk", ["damaged-file": .string(kept)])
            return true
        } catch {
            log.error("cannot rebuild the page file from the write-ahead log", ["error": .string(error.reason)])
            return false
        }
    }

    /// Returns whether the member has a new ID, and its old files are out of the way.
    func replace(_ damage: MemberFailure, _ recorded: SelfReplacement.Recorded?, _ network: PeerNetwork, _ doorkeeper: Doorkeeper)
        throws(MemberFailure) -> Bool
    {
        let isFork: Bool = if case .forked = damage { true } else { false }
        log.error(
            isFork
                ? "the member has forked from its cluster; replacing it"
                : "the member has lost WAL records that it needs; replacing it",
            ["error": .string("\(damage)")])
        let ticket: String = doorkeeper.issueTicket()
        defer { doorkeeper.withdrawTicket() }
        let report: (String) -> Void = reporter(
            of: "replacing this member, " + (isFork ? "which went back in time" : "whose WAL is damaged"), doorkeeper)
        let replacement = SelfReplacement(LinuxDisk(), configuration.directory)
        var step: SelfReplacement.Step = try replacement.begin(recorded, unixSeconds: SystemClock.wallSeconds())
        while true {
            let record: ReplacementRecord = replacement.record
            switch step {
            case .request(let member, let isCheck, let pause):
                report(replacement.obstacle)
                usleep(UInt32(clamping: pause.nanoseconds / 1_000))
                let response: SeatResponse = network.requestReplacement(
                    record, from: member, isCheck: isCheck, ticket: ticket)
                step = try replacement.handle(response, unixSeconds: SystemClock.wallSeconds())
            case .done(let kept):
                metrics.server.automaticRepairs.labelled("replaced").increment()
                log.warn(
                    "replaced the member with a learner under a new ID; "
                        + (isFork ? "its own writes are in the old files" : "check the disk"),
                    [
                        "old-member-id": .id(record.oldID), "local-member-id": .id(record.newID ?? 0),
                        "damaged-files": .strings(kept),
                    ])
                return true
            case .giveUp(let reason):
                log.error("the member cannot replace itself", ["error": .string(reason)])
                return false
            }
        }
    }

    /// Shows what a remedy is waiting for: in the status line, to clients, and now and then in the log.
    private func reporter(of work: String, _ doorkeeper: Doorkeeper) -> (String) -> Void {
        var nextLine: Instant = SystemClock.now() + .seconds(5)
        return { [notifier, log] state in
            notifier.post(.progress("\(work): \(state)"))
            doorkeeper.explain("\(work): \(state)")
            guard SystemClock.now() >= nextLine else { return }
            nextLine = SystemClock.now() + .seconds(60)
            log.warn("still " + work, ["state": .string(state)])
        }
    }

    /// The request for the next process image; nil if the member has to exit instead.
    func requestRepair(of damage: MemberFailure) -> RepairRequest? {
        let request = RepairRequest(attempt: repairAttempts.withLock { $0 } + 1, damage: damage)
        guard request.attempt <= RepairRequest.attemptLimit else { return nil }
        switch (configuration.recoveryPolicy.remedy(for: damage), damage) {
        case (.copyPageFile, _): return request
        // A running member does not read its WAL, so only a leader can show that records are lost.
        case (.replaceMember, .raft): return request
        default: return nil
        }
    }
}
