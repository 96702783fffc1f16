import Bytes
import ClusterIdentity
import CommandLine
import Configuration
import Enrolment
import LocalHost
import MemberControl
import Rebuild
import Records
import Telemetry

/// How the tools reach members for everything but etcd's gRPC API. The calls in this file go to the control socket of this host's
/// member, and throw if this user may not use it.
public final class MemberClient {
    public enum Removal {
        case removed(voters: Int)
        case retry(String)
        case refused(String)
        case unreachable(String)
    }

    public struct Repair {
        public let source: String
        /// Where the old data is.
        public let kept: String?
        /// A majority has the same data.
        public let isConfirmed: Bool
    }

    private let dataDirectory: String?
    private lazy var socket: LocalMember = LocalMember(directory: dataDirectory)
    lazy var pages: LocalPages = LocalPages()

    /// - Parameter dataDirectory: of this host's member; nil for the unit's.
    public init(dataDirectory: String? = nil) { self.dataDirectory = dataDirectory }

    /// The ID is hexadecimal.
    public func identity() throws(CommandFailure) -> (name: String, id: String) {
        let response: JSON = try socket.request("/v1/member", nil, timeoutSeconds: 10)
        return (response.text(of: "name"), response.text(of: "id"))
    }

    /// nil if the member is not running.
    public func members() throws(CommandFailure) -> MemberList? {
        guard case .response(let status, let json) = try post("/v1/members") else { return nil }
        guard status != 404 else { throw CommandFailure("the running member is an older release: run quorate restart first") }
        guard status == 200 else { throw CommandFailure(json.text(of: "error")) }
        return MemberList(json)
    }

    /// - Parameter member: a name or an ID.
    public func remove(_ member: String) throws(CommandFailure) -> Removal {
        switch try post("/v1/leave", .strings(["member": member]), seconds: 120) {
        case .unreachable(let reason): return .unreachable(reason)
        case .response(_, let json):
            if let voters = Int(json.text(of: "voters")) { return .removed(voters: voters) }
            return json["wait"]?.string.map(Removal.retry) ?? .refused(json.text(of: "error"))
        }
    }

    public func addLearner(_ member: MemberRecord) throws {
        guard case .response(let status, let json) = try post("/v1/learner", .member(member), seconds: 60) else {
            throw RebuildError("this host's member does not respond", isTemporary: true)
        }
        guard status == 200 else { throw RebuildError(json.text(of: "error"), isTemporary: status == 503) }
    }

    /// Waits longer than the member waits for another one.
    public func send(_ request: RestartRequest) throws(CommandFailure) -> RestartResponse {
        RestartResponse(try post(RestartRequest.controlPath, request.json, seconds: 15))
    }

    /// The same for a caller that does not try again.
    @discardableResult
    public func restartStatus(after request: RestartRequest = RestartRequest(.status)) throws(CommandFailure) -> RestartStatus {
        switch try send(request) {
        case .status(let status): return status
        case .refused(let reason), .unreachable(let reason), .unsupported(let reason): throw CommandFailure(reason)
        }
    }

    /// Waits for as long as the repair takes. nil if there was nothing to repair.
    public func repair(_ member: String, from source: String?, token: String?) throws(CommandFailure) -> Repair? {
        let request: [String: String?] = ["member": member, "from": source, "token": token]
        let json: JSON = try socket.request("/v1/repair", .strings(request.compactMapValues(\.self)), timeoutSeconds: 0)
        return json["source"]?.string.map {
            Repair(source: $0, kept: json["kept"]?.string, isConfirmed: json["confirmed"]?.bool == true)
        }
    }

    public func rebuildReport(after request: SuspendRequest? = nil) throws(CommandFailure) -> RebuildResponse {
        switch try post(RebuildReport.controlPath, request?.json ?? .object([])) {
        case .unreachable(let reason): .silent(reason: reason)
        case .response(let status, let json): RebuildResponse(status: status, body: json.bytes())
        }
    }

    /// nil if the member is not running.
    public func access() throws(CommandFailure) -> AccessSummary? {
        if case .response(_, let json) = try post(AccessSummary.controlPath) { AccessSummary(json) } else { nil }
    }

    /// Whether the member has recorded it.
    public func record(_ action: AuditedAction) -> Bool {
        if case .response(status: 200, _)? = try? post(AuditedAction.controlPath, action.request, seconds: 2) {
            true
        } else {
            false
        }
    }

    /// False if the member is not running, or runs an earlier release, which expects commands to write its files.
    public func send(_ request: RevocationRequest) throws(CommandFailure) -> Bool {
        guard socket.isListening else { return false }
        switch try post(RevocationRequest.controlPath, request.json) {
        case .response(status: 200, _): return true
        case .response(status: 404, _): return false
        case .response(_, let json): throw CommandFailure(json.text(of: "error"))
        case .unreachable(let reason): throw CommandFailure(reason + "; run this command again")
        }
    }

    /// nil unless the member responds, and knows the request.
    public func pendingSettings() -> PendingSettings? {
        (try? socket.request(PendingSettings.path, nil, timeoutSeconds: 3)).flatMap(PendingSettings.init)
    }

    private func post(_ path: String, _ body: JSON = .object([]), seconds: Int = 30) throws(CommandFailure) -> LocalMember.Outcome
    {
        try socket.exchange(path, body, timeoutSeconds: seconds)
    }
}
