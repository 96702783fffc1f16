import Daemon
import Glibc
import Member
import Telemetry

/// The reasons for which the process ends, and how each is reported.
extension MemberDaemon {
    /// A start may last minutes. What it has done by then is as after a crash, and the next one goes on from there.
    func abandonStart() {
        log.info("received signal; aborting startup", [:])
        log.flush()
        _exit(ExitCode.success)
    }

    func stopAsked() {
        log.info("received signal; shutting down", [:])
        isAskedToStop.store(true, ordering: .relaxed)
        notifier.post(.stopping("stopping", longest: .seconds(30)))
        processEnd.finish(with: ExitCode.success)
    }

    func end(with failure: MemberFailure?) {
        guard let failure else { return }
        hasFailed.withLock { $0 = true }
        end(
            "stopping the member", "\(failure)", failure.exitCode, isRepairable: failure.isPageFileDamage,
            advice: RecoveryAdvice(dataDirectory).advice(after: failure))
    }

    func end(_ message: String, _ reason: String, _ code: Int32, isRepairable: Bool, advice: String?) {
        let memberCount = running.withLock { $0 }?.published.status.membership.members.count ?? 0
        if isRepairable, let request = requestRepair(of: reason, memberCount: memberCount) {
            log.error(message, ["error": .string(reason)])
            nextRepair.withLock { $0 = $0 ?? request }
        } else {
            let reason = RecoveryAdvice.join(reason, advice)
            log.fatal(message, ["error": .string(reason)])
            sayFailure(reason, code)
        }
        processEnd.finish(with: code)
    }

    func sayFailure(_ reason: String, _ code: Int32) {
        notifier.post(.failed(ServiceFailure(reason, exitCode: code, errno: ExitCode.errno(for: code))))
    }

    func report(_ failure: MemberFailure) -> Int32 {
        // A join that is refused says nothing about the directory.
        let what = if case .configuration = failure { "cannot start" } else { "cannot open the data directory" }
        let reason = RecoveryAdvice.join("\(failure)", RecoveryAdvice(dataDirectory).advice(after: failure))
        log.fatal(what, ["data-dir": .string(configuration.dataDirectory), "error": .string(reason)])
        sayFailure("\(what): \(reason)", failure.exitCode)
        notifier.finish()
        log.flush()
        return failure.exitCode
    }
}
