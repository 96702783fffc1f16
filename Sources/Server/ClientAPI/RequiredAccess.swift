import EtcdAPI
import GRPC
import Member
import StateMachine

/// Whom a call is answered while authentication is on.
enum RequiredAccess {
    case everybody
    /// Whoever says who it is.
    case anyUser
    case root
    /// The handler knows, by what is asked for.
    case byRequest
}

extension Procedure {
    /// As etcd's newest patch releases have it; 3.5.30 asks for root before it tells its status.
    func requiredAccess(behavesAsMinor: Int) -> RequiredAccess {
        switch self {
        case .authenticate, .healthCheck, .healthList, .healthWatch, .heartbeats: .everybody
        case .authStatus: behavesAsMinor < 7 ? .root : .everybody
        case .maintenanceStatus, .clusterMemberList, .leaseGrant, .leaseRevoke, .leaseTimeToLive, .leaseLeases: .anyUser
        case .kvCompact, .clusterMemberAdd, .clusterMemberRemove, .clusterMemberUpdate, .clusterMemberPromote,
            .maintenanceDefragment,
            .maintenanceHash, .maintenanceHashKV, .maintenanceSnapshot, .maintenanceMoveLeader, .maintenanceDowngrade,
            .authEnable,
            .authDisable, .authUserAdd, .authUserList, .authUserDelete, .authUserChangePassword, .authUserGrantRole,
            .authUserRevokeRole, .authRoleAdd, .authRoleList, .authRoleDelete, .authRoleGrantPermission,
            .authRoleRevokePermission, .activity, .clusterMemberReplace:
            .root
        case .kvRange, .kvRangeStream, .kvPut, .kvDeleteRange, .kvTxn, .watch, .leaseKeepAlive, .maintenanceAlarm, .authUserGet,
            .authRoleGet, .electionCampaign, .electionProclaim, .electionLeader, .electionObserve, .electionResign, .lock,
            .lockUnlock:
            .byRequest
        }
    }
}

extension LoopMember {
    /// Why the caller may not have this; nil where it may.
    func refusal(_ access: RequiredAccess, of stream: GRPCStream) -> EtcdError? {
        let published = published
        guard published.hasUsers else { return nil }
        do throws(EtcdError) {
            switch access {
            case .everybody, .byRequest: return nil
            case .anyUser: return try caller(of: stream) == .nobody ? .userEmpty : nil
            case .root: return published.status.authentication.refusalOfAdministration(try caller(of: stream).user)
            }
        } catch {
            return error
        }
    }
}

/// Asks for root when a call's message arrives. That may be long after the call was let in, and after users have changed.
final class RootHandler: GRPCStreamHandler {
    private let member: LoopMember
    private let handler: any GRPCStreamHandler

    init(_ member: LoopMember, _ handler: any GRPCStreamHandler) {
        self.member = member
        self.handler = handler
    }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        member.leaveOldState()
        if let refusal = member.refusal(.root, of: stream) { return stream.refuse(refusal) }
        handler.received(message, on: stream)
    }

    func drained(_ stream: GRPCStream) { handler.drained(stream) }
    func closed(_ stream: GRPCStream) { handler.closed(stream) }
}
