import Activity
import Configuration
import Daemon
import LinuxHost
import NIOCore
import Synchronization
import Telemetry
import Tenants

struct Reloader {
    let daemon: MemberDaemon

    private var log: Log { daemon.log }
    private var notifier: ServiceNotifier { daemon.notifier }

    /// Settings that a reload puts in force; a change of any other waits for a restart.
    private static let reloadable: Set<String> = [
        "log-level", "audit-log", "audit-log-max-backups", "audit-log-max-megabytes", "audit-log-prefixes", "limits",
    ]

    /// On SIGHUP: reads the configuration again. When it is wrong, or anything fails, the old one stays in force.
    /// Certificates are read again, too.
    func reload(_ member: MemberThread, _ pages: PageThread, _ group: any EventLoopGroup, _ tls: MemberTLS) {
        notifier.post(.reloading)
        let problems = [applyNewConfiguration(), tls.reload()?.description].compactMap { $0 }
        daemon.metrics.reloadFailed.set(!problems.isEmpty)
        notifier.post(.reloaded(problem: problems.first))
        if let crash = TestHooks.crash { group.next().execute { TestHooks.make(crash) } }
        switch TestHooks.stall {
        case .member: member.inbox.stallForTest()
        case .pageFile: pages.stallForTest()
        case .loop: group.next().execute { TestHooks.stallForever() }
        case .health, nil: break
        }
    }

    /// What went wrong, or nil.
    private func applyNewConfiguration() -> String? {
        do throws(ConfigurationError) {
            let fresh = try daemon.ending.restarter.rereadConfiguration()
            if let problem = daemon.activity.audit.open(fresh.audit) { throw ConfigurationError(problem) }
            if let level = LogLevel(name: fresh.logging.level) { log.level = level }
            let before: TenantLimits = daemon.reloaded.withLock { current in
                (current.audit, current.logging.level) = (fresh.audit, fresh.logging.level)
                return exchange(&current.limits, with: fresh.limits)
            }
            if before != fresh.limits {
                daemon.limits.configure(fresh.limits)
                log.info("changed the limits")
                daemon.activity.audit.record(AuditedAction("Member/Reload", ["changed": "limits"]))
            }
            let waiting = settingsThatDiffer(daemon.configuration, fresh).filter { !Self.reloadable.contains($0) }
            if !waiting.isEmpty {
                log.warn("changed settings require a restart", ["settings": .strings(waiting)])
            }
            log.info("reloaded the configuration", [:])
            return nil
        } catch {
            log.error("failed to reload the configuration; keeping the previous one", ["error": .string(error.message)])
            return error.message
        }
    }
}
