import Activity
import Configuration
import Daemon
import LinuxHost
import NIOCore
import Telemetry
import Tenants

struct Reloader {
    let settings: RunningSettings<MemberConfiguration>
    let read: @Sendable () throws(ConfigurationError) -> MemberConfiguration
    let limits: LimitEnforcer
    let instruments: Instruments
    let notifier: ServiceNotifier

    private var log: Log { instruments.log }

    /// On SIGHUP: reads the configuration again. When it is wrong, or anything fails, the old one stays in force.
    /// Certificates are read again, too.
    func reload(_ member: MemberThread, _ pages: PageThread, _ group: any EventLoopGroup, _ tls: MemberTLS) {
        notifier.post(.reloading)
        let problems = [applyNewConfiguration(), tls.reload()?.description].compactMap { $0 }
        instruments.metrics.reloadFailed.set(!problems.isEmpty)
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
            let fresh = try read()
            if let problem = instruments.activity.audit.open(fresh.audit) { throw ConfigurationError(problem) }
            if let level = LogLevel(name: fresh.logging.level) { log.level = level }
            if settings.current.limits != fresh.limits {
                limits.configure(fresh.limits)
                log.info("changed the limits")
                instruments.activity.audit.record(AuditedAction("Member/Reload", ["changed": "limits"]))
            }
            let waiting = settings.reload(from: fresh)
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
