import Bytes
import MemberControl

public enum RestartResponse {
    case status(RestartStatus)
    /// Repeating the request will not help.
    case refused(String)
    case unreachable(String)
    /// The member on this host has no such route.
    case unsupported(String)

    init(_ outcome: LocalMember.Outcome) {
        switch outcome {
        case .unreachable(let reason): self = .unreachable(reason)
        case .response(404, _): self = .unsupported("the running member is of an earlier release, which cannot restart itself")
        case .response(let code, let json):
            let reason = json["error"]?.string ?? "unexpected response from the member"
            self = RestartStatus(json).map(Self.status) ?? (code == 503 ? .unreachable(reason) : .refused(reason))
        }
    }
}
