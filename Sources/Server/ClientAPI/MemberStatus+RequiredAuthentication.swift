import EtcdAPI
import GRPC
import Member

/// `--require-auth`
extension MemberStatus {
    var whyAuthenticationIsAwaited: String? { authentication.isEnabled ? nil : "authentication is not enabled yet" }

    func refusalForRequiredAuthentication(of procedure: Procedure) -> GRPCStatus? {
        if let reason = whyAuthenticationIsAwaited { return GRPCStatus(.unavailable, "quorate: " + reason) }
        guard procedure == .authDisable else { return nil }
        return GRPCStatus(.failedPrecondition, "quorate: to disable authentication, first remove --require-auth (auth.enabled)")
    }
}
