import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import PageStore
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
extension MemberDaemon {
    /// A restart would force a new cluster again.
    var repairsAutomatically: Bool { configuration.autoRepair && !configuration.forceNewCluster }

    func openRepairing(_ network: PeerNetwork, _ doorkeeper: Doorkeeper) throws(MemberFailure) -> OpenedMember {
        if let repairRequest {
            // After a failed repair the member may still be able to run, and its vote may be needed.
            _ = try repair(repairRequest.reason, network, doorkeeper)
            return try openDirectory(network, doorkeeper)
        }
        do throws(MemberFailure) { return try openDirectory(network, doorkeeper) } catch {
            guard error.isPageFileDamage, repairsAutomatically, try repair("\(error)", network, doorkeeper) else { throw error }
            return try openDirectory(network, doorkeeper)
        }
    }

    /// Returns whether the page file was replaced. Throws if the log is damaged too.
    private func repair(_ damage: String, _ network: PeerNetwork, _ doorkeeper: Doorkeeper) throws(MemberFailure) -> Bool {
        guard let directory = try DamagedDirectory(LinuxDisk(), dataDirectory, options: PageFileOptions()),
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
        guard repairsAutomatically, attempt <= RepairRequest.attemptLimit,
            PageFileRecovery.isPossible(otherMembers: memberCount - 1)
        else { return nil }
        return RepairRequest(attempt: attempt, reason: damage)
    }

    /// Executes the program again under the same process id, which also discards threads that are stuck in the damaged file. Returns only
    /// if that fails.
    func restart(for request: RepairRequest) {
        log.warn("restarting to repair the page file", ["attempt": .int(request.attempt)])
        executeAgain(addingEnvironment: [request.environment])
    }
}
