import Configuration
import Daemon
import Glibc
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

    let attempt: Int
    let reason: String

    /// To be called once, before other threads are started, because it changes the environment.
    public static func take() -> RepairRequest? {
        guard let value = getenv(variable).map({ String(cString: $0) }) else { return nil }
        unsetenv(variable)
        let parts = value.split(separator: " ", maxSplits: 1)
        guard parts.count == 2, let attempt = Int(parts[0]) else { return nil }
        return RepairRequest(attempt: attempt, reason: String(parts[1]))
    }

    var environment: String { "\(Self.variable)=\(attempt) \(reason.prefix(1000))" }
}

/// Replaces a damaged page file with a copy from the other members, before the member starts (`--auto-repair`).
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
    func repair(_ damage: String, _ network: PeerNetwork, _ doorkeeper: Doorkeeper) throws(MemberFailure) -> Bool {
        guard let directory = try DamagedDirectory(LinuxDisk(), configuration.directory, options: PageFileOptions()),
            PageFileRecovery.isPossible(otherMembers: directory.log.others.count)
        else { return false }
        let id = LogValue.id(directory.log.memberID)
        log.warn(
            "the page file is corrupt; fetching a copy from the other members", ["local-member-id": id, "error": .string(damage)])
        let ticket = (0..<2).map { _ in String(SystemRandom.number(), radix: 16) }.joined(separator: "-")
        doorkeeper.confirm(ticket: ticket)
        defer { doorkeeper.confirm(ticket: nil) }
        let shell = RecoveryShell(directory, network, ticket: ticket) { [notifier] in
            notifier.post(.progress("repairing the page file: " + $0))
        }
        let copy: (database: ArrivedDatabase, source: UInt64)
        do throws(RepairProblem) { copy = try shell.run() } catch {
            metrics.server.automaticRepairs.labelled("failed").increment()
            log.error("cannot repair the page file", ["local-member-id": id, "error": .string(error.reason)])
            repairAttempts.withLock { $0 = RepairRequest.attemptLimit }
            return false
        }
        let kept = try directory.install(copy.database, from: copy.source)
        metrics.server.automaticRepairs.labelled("repaired").increment()
        log.warn(
            "replaced the corrupt page file with a copy that a majority agrees on",
            [
                "local-member-id": id, "source": .id(copy.source), "index": .int(copy.database.index),
                "damaged-file": .string(kept),
            ])
        return true
    }

    /// The request for the next process image; nil if the member has to exit instead.
    func requestRepair(of damage: String, memberCount: Int) -> RepairRequest? {
        let attempt = repairAttempts.withLock { $0 } + 1
        guard configuration.repairsAutomatically, attempt <= RepairRequest.attemptLimit,
            PageFileRecovery.isPossible(otherMembers: memberCount - 1)
        else { return nil }
        return RepairRequest(attempt: attempt, reason: damage)
    }
}
