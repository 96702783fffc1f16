import Balancing

/// Says why a proxy with fixed endpoints cannot follow changes of the members, and how to fix that.
struct MemberListAdvice: Sendable {
    private let hasUser: Bool
    private let identifiesClusters: Bool

    init(_ settings: BalancingSettings) {
        hasUser = settings.hasUser
        identifiesClusters = settings.identifiesClusters
    }

    /// nil while the proxy only waits for its next login.
    func text(for obstacle: MemberListObstacle, _ loginFailure: OwnCalls.LoginFailure?) -> String? {
        cause(of: obstacle, loginFailure).map { "cannot follow the members: " + $0 }
    }

    private func cause(of obstacle: MemberListObstacle, _ loginFailure: OwnCalls.LoginFailure?) -> String? {
        if case .refused(let reason) = loginFailure {
            return "the proxy's user cannot log in (\(reason.prefix(200))); correct --user or --password-file"
        }
        if !hasUser, obstacle == .needsLogin || loginFailure == .noUser {
            return "the member list requires a user; set --user and --password-file, or replace --endpoints with --endpoints-file"
        }
        return switch obstacle {
        case .needsLogin: nil
        case .requestsFail: "requests for the member list fail; check the members' logs"
        case .unknownCluster where identifiesClusters:
            "the proxy cannot query them over gRPC; check its --cacert, --cert and --key, or replace --endpoints with --endpoints-file"
        case .unknownCluster:
            "these probes do not identify the cluster; unset --probe and --probe-port, or replace --endpoints with --endpoints-file"
        }
    }
}
