import Balancing
import Host

/// The state of the endpoints, for the status and health routes.
struct HealthOverview: Sendable {
    let endpoints: [EndpointStatus]
    let clusterID: UInt64?
    /// Since the last member list that was taken over.
    let lastRefresh: Instant.Span?
    /// Why the proxy cannot follow changes of the members, with the remedy.
    let memberListProblem: String?
    /// See ``HealthMonitor/writeProblem``.
    let writeProblem: String?

    var isServing: Bool { endpoints.contains { $0.standing == .serving } }

    /// What is wrong with the first few of the endpoints that do not serve, one line each.
    var complaints: [String] {
        endpoints.filter { $0.standing != .serving }.prefix(8).map { endpoint in
            "\(endpoint.address) is \(endpoint.standing.name)" + (endpoint.problem.map { ": \($0)" } ?? "")
        }
    }
}
