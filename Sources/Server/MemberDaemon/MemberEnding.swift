import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import Rebuild
import Synchronization
import Telemetry

/// The reasons for which the process ends, and how each is reported.
final class MemberEnding: Sendable {
    let restarter: Restarter
    private let configuration: MemberConfiguration
    private let log: Log
    private let notifier: ServiceNotifier
    private let repair: AutomaticRepair
    private let processEnd: ProcessEnd = ProcessEnd()
    private let isAskedToStop: Atomic<Bool> = Atomic(false)
    private let hasFailed: Atomic<Bool> = Atomic(false)
    /// Set when the member ends in order to repair or replace itself.
    private let nextRepair: Mutex<RepairRequest?> = Mutex(nil)

    init(
        _ configuration: MemberConfiguration, _ log: Log, _ notifier: ServiceNotifier, _ repair: AutomaticRepair,
        _ restarter: Restarter
    ) {
        (self.configuration, self.log, self.notifier, self.repair, self.restarter) = (
            configuration, log, notifier, repair, restarter
        )
    }

    private var note: ExitNote { ExitNote(in: configuration.pkiDirectory) }
    private var advice: RecoveryAdvice { RecoveryAdvice(configuration.directory, syncs: !configuration.unsafeNoFsync) }
    private static var removedCode: Int32 { ExitCode.removed(startedAs: ProcessArguments.texts.first ?? "") }

    /// No command can run in a container that keeps exiting.
    private func advice(after failure: MemberFailure) -> String? {
        guard failure.isLogDamage, !configuration.statefulSetSizeFile.isEmpty else {
            return advice.advice(after: failure, on: LinuxDisk())
        }
        return "If the other members have a quorum, delete this pod's claim and the pod; see helm.md#replace-a-member"
    }

    // MARK: before the member runs; these return the exit code

    /// A start may last minutes. What it has done by then is as after a crash, and the next one goes on from there.
    func abandonStart() -> Never {
        log.info("received signal; aborting startup", [:])
        log.flush()
        _exit(ExitCode.success)
    }

    func report(_ failure: MemberFailure) -> Int32 {
        // A join that is refused says nothing about the directory.
        let what =
            switch failure {
            case .configuration, .unavailable, .emptyDirectory: "cannot start"
            default: "cannot open the data directory"
            }
        let reason = RecoveryAdvice.join("\(failure)", advice(after: failure))
        log.fatal(what, ["data-dir": .string(configuration.dataDirectory), "error": .string(reason)])
        sayFailure("\(what): \(reason)", failure.exitCode)
        return flush(failure.exitCode)
    }

    func report(_ message: String, _ reason: String, _ code: Int32) -> Int32 {
        log.fatal(message, ["error": .string(reason)])
        sayFailure("\(message): \(reason)", code)
        return flush(code)
    }

    func report(listenError error: any Error) -> Int32 {
        report("cannot listen", "\(error)" + (LostAddress(configuration).map { "; " + $0.advice } ?? ""), ExitCode.cannotListen)
    }

    func report(supersession: Suspension) -> Int32 {
        log.fatal("cannot start", ["error": .string(supersession.explanation)])
        sayFailure(supersession.explanation, ExitCode.removed)
        return flush(Self.removedCode)
    }

    // MARK: while it runs

    /// Blocks until something below ends the member.
    func wait() -> (code: Int32, hasFailed: Bool) { (processEnd.wait(), hasFailed.load(ordering: .sequentiallyConsistent)) }

    func stopAsked() {
        log.info("received signal; shutting down", [:])
        isAskedToStop.store(true, ordering: .relaxed)
        notifier.post(.stopping("stopping", longest: .seconds(30)))
        processEnd.finish(with: ExitCode.success)
    }

    func end(with failure: MemberFailure) {
        hasFailed.store(true, ordering: .sequentiallyConsistent)
        if case .forked = failure, configuration.recoveryPolicy.remedy(for: failure) == .replaceMember {
            // The next start finds the record of the fork.
            log.error("restarting to replace this member", ["error": .string("\(failure)")])
            return restartAtOnce()
        }
        let request: RepairRequest? = repair.requestRepair(of: failure)
        end(
            "stopping the member", "\(failure)", failure.exitCode, repairing: request,
            advice: request == nil ? advice(after: failure) : nil)
    }

    func endCorrupt(isRepairable: Bool) {
        let reason: String = "found data inconsistency with peers"
        let request: RepairRequest? = isRepairable ? repair.requestRepair(of: .store(reason)) : nil
        end("refusing to serve corrupt data", reason, ExitCode.corrupt, repairing: request, advice: advice.forDifferentData)
    }

    func endRemoved() {
        sayFailure("this member was removed from the cluster", ExitCode.removed)
        processEnd.finish(with: Self.removedCode)
    }

    /// It blocks.
    func end(after verdict: PeerCheck.Verdict) {
        switch verdict {
        case .mayRun: break
        case .duplicate(let explanation): end("stopping the member", explanation, ExitCode.configuration)
        case .superseded(let suspension):
            // A later start might not reach the new cluster.
            do { try configuration.rebuildFiles.change(from: "", to: suspension) } catch {
                log.error("cannot record that the cluster has been replaced", ["error": .error(error)])
            }
            end("stopping the member", suspension.explanation, Self.removedCode)
        }
    }

    func restartOnRequest() {
        log.info("restarting on request")
        restartAtOnce()
    }

    private func restartAtOnce() {
        // After STOPPING, systemd waits for the process to exit.
        if case .exit = restarter.method { notifier.post(.stopping("restarting", longest: .seconds(30))) }
        restart()
    }

    @Sendable func restart() { processEnd.finish(with: ExitCode.restart) }

    private func end(
        _ message: String, _ reason: String, _ code: Int32, repairing request: RepairRequest? = nil, advice: String? = nil
    ) {
        if let request {
            log.error(message, ["error": .string(reason)])
            nextRepair.withLock { $0 = $0 ?? request }
        } else {
            let reason = RecoveryAdvice.join(reason, advice)
            log.fatal(message, ["error": .string(reason)])
            sayFailure(reason, code)
        }
        processEnd.finish(with: code)
    }

    // MARK: after it has stopped

    /// Returns the exit code, unless the process is replaced.
    func finish(_ code: Int32) -> Int32 {
        guard !isAskedToStop.load(ordering: .relaxed) else {
            if code == ExitCode.success { note.store(exitCode: code, reason: "it was asked to stop") }
            return flush(code == ExitCode.restart ? ExitCode.success : code)
        }
        if let request = nextRepair.withLock({ $0 }) {
            // A new process image also discards threads that are stuck in the damaged file.
            log.warn(
                request.damage.isPageFileDamage ? "restarting to repair the page file" : "restarting to replace this member",
                ["attempt": .int(request.attempt)])
            restarter.executeAgain(addingEnvironment: [request.environment])
            sayFailure("\(request.damage)", code)
        }
        if code == ExitCode.restart, case .execute = restarter.method { restarter.executeAgain(addingEnvironment: []) }
        return flush(code)
    }

    private func sayFailure(_ reason: String, _ code: Int32) {
        notifier.post(.failed(ServiceFailure(reason, exitCode: code, errno: ExitCode.errno(for: code))))
        note.store(exitCode: code, reason: reason)
    }

    private func flush(_ code: Int32) -> Int32 {
        notifier.finish()
        log.flush()
        return code
    }
}
