import Configuration
import Daemon
import Glibc
import LinuxHost
import Member
import Synchronization
import Telemetry

/// How the member starts again after `quorate restart`.
public enum RestartMethod: Sendable {
    /// The process executes the program at the path that it was started with.
    case execute
    /// The process exits and its unit starts it again, so that changes to the unit take effect.
    case exit(readConfiguration: @Sendable () throws(ConfigurationError) -> MemberConfiguration?)
}

/// Starts the member's program again.
struct Restarter: Sendable {
    let method: RestartMethod
    let check: RestartCheck
    let sockets: RetainedSockets
    let log: Log
    let rereadConfiguration: @Sendable () throws(ConfigurationError) -> MemberConfiguration

    /// It blocks.
    func nextConfiguration() throws(ConfigurationError) -> MemberConfiguration {
        if case .exit(let read) = method, let next = try read() { return next }
        return try rereadConfiguration()
    }

    /// Reads and validates the configuration as the next start would. It blocks.
    func whyNextStartFails(_ status: MemberStatus) -> String? {
        do {
            let configuration: MemberConfiguration = try nextConfiguration()
            if configuration.forceNewCluster { return "force-new-cluster is set: a restart would remove all other members" }
            let isUnit: Bool = if case .exit = method { true } else { false }
            try check.run(configuration, status, isUnit: isUnit)
        } catch {
            return "the new configuration is invalid: \(error)"
        }
        guard case .execute = method else { return nil }
        return ProcessImage.whyNotExecutable.map { "cannot execute the program again: " + $0 }
    }

    /// Keeps the process id and the sockets from systemd. Returns only if that fails.
    func executeAgain(addingEnvironment variables: [String]) {
        log.flush()
        let reason = ProcessImage.replace(addingEnvironment: variables + sockets.handOver())
        log.fatal("cannot restart", ["error": .string(reason)])
    }
}
