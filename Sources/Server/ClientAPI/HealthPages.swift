import Bytes
import MemberControl
import Telemetry

/// What the plain HTTP pages answer from: `/health`, `/livez`, `/readyz`, `/version`, `/metrics`. Shared by all listeners.
public final class HealthPages: Sendable {
    let port: any MemberPort
    let registry: MetricsRegistry
    let etcdVersion: String
    let version: String
    let behavesAsMinor: Int
    let refreshMetrics: @Sendable () -> Void
    let summary: @Sendable () -> MemberSummary
    private let health: HealthMetrics
    let variables: @Sendable () -> [(name: String, value: JSON)]
    /// What a pod of a StatefulSet is waiting for.
    let waitingReason: @Sendable () -> String?
    /// Why a pod is not ready, although its member may be. nil outside a StatefulSet.
    let podObstacle: (@Sendable () -> String?)?
    let requiresAuthentication: Bool

    /// `refreshMetrics` brings gauges up to date before they are rendered; `variables` are those of `/debug/vars`, by name.
    public init(
        port: any MemberPort, registry: MetricsRegistry, health: HealthMetrics, etcdVersion: String, behavesAsMinor: Int,
        version: String, refreshMetrics: @escaping @Sendable () -> Void, summary: @escaping @Sendable () -> MemberSummary,
        variables: @escaping @Sendable () -> [(name: String, value: JSON)] = { [] },
        waitingReason: @escaping @Sendable () -> String? = { nil }, podObstacle: (@Sendable () -> String?)? = nil,
        requiresAuthentication: Bool = false
    ) {
        self.requiresAuthentication = requiresAuthentication
        self.waitingReason = waitingReason
        self.podObstacle = podObstacle
        self.variables = variables
        self.summary = summary
        self.port = port
        self.registry = registry
        self.health = health
        self.etcdVersion = etcdVersion
        self.version = version
        self.behavesAsMinor = behavesAsMinor
        self.refreshMetrics = refreshMetrics
    }

    func counted(healthy: Bool) { (healthy ? health.successes : health.failures).increment() }

    /// One sub-check of `livez` or `readyz`.
    func counted(_ page: String, _ check: HealthCheckName, isHealthy: Bool) {
        health.healthCheck.labelled(page, check.rawValue).set(isHealthy)
        health.healthChecks.labelled(page, check.rawValue, isHealthy ? "success" : "error").increment()
    }
}

/// What `/health` says; nil is well.
enum HealthAnswer {
    static func text(reason: String?) -> String {
        let body = "{\"health\":\"\(reason == nil)\",\"reason\":\"\(reason ?? "")\"}"
        // Go ends the text of errors with a line's end.
        return reason == nil ? body : body + "\n"
    }
}

/// One sub-check of `/livez` and `/readyz`, by etcd's names.
enum HealthCheckName: String, CaseIterable {
    case dataCorruption = "data_corruption"
    case serializableRead = "serializable_read"
    case linearizableRead = "linearizable_read"
    case nonLearner = "non_learner"

    static let live: [HealthCheckName] = [.serializableRead]
    static let ready: [HealthCheckName] = [.dataCorruption, .serializableRead, .linearizableRead, .nonLearner]
}

/// The answer of one sub-check: nil is well.
struct HealthReport {
    var results: [(check: HealthCheckName, failure: String?)] = []

    var isHealthy: Bool { results.allSatisfy { $0.failure == nil } }

    /// etcd's text: a line a check where asked for or where something is wrong.
    func text(verbose: Bool) -> String {
        if isHealthy, !verbose { return "ok\n" }
        var text = ""
        for (check, failure) in results {
            text += failure.map { "[-]\(check.rawValue) failed: \($0)\n" } ?? "[+]\(check.rawValue) ok\n"
        }
        return isHealthy ? text + "ok\n" : text
    }
}
