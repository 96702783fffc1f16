import EtcdAPI
import GRPC
import HTTP

extension GRPCStream {
    /// A proxy has forwarded the call only because it believes that authentication is enabled.
    var needsAuthentication: Bool { metadataBytes(ClientAccess.markKey) != nil }
}

/// What a member does not grant to a proxy's certificate.
extension LoopMember {
    /// - Parameter hasUsers: Authentication is enabled.
    func refusalOfProxy(_ procedure: Procedure, _ stream: GRPCStream, hasUsers: Bool) -> GRPCStatus? {
        if hasUsers { return procedure.accessesKeys && stream.needsAuthentication ? refusalWithoutUser(stream) : nil }
        if stream.needsAuthentication {
            return GRPCStatus(.permissionDenied, "quorate: authentication is disabled, so the proxy must allow this client")
        }
        // The root of every worker has such a key.
        guard procedure.changesCluster, stream.connection.flatMap({ identification?.isJoinedProxy($0) }) == true else {
            return nil
        }
        return GRPCStatus(
            .permissionDenied,
            "quorate: while authentication is disabled, a proxy's certificate cannot change the members, users or cluster version. "
                + "Run the command on a member's host")
    }

    /// Permissions are checked later, and by then authentication may have been disabled.
    private func refusalWithoutUser(_ stream: GRPCStream) -> GRPCStatus? {
        let found: Caller
        do throws(EtcdError) { found = try caller(of: stream) } catch { return GRPCStatus(error) }
        return found.user.isEmpty ? GRPCStatus(found == .nobody ? .userEmpty : .permissionDenied) : nil
    }
}

extension Procedure {
    fileprivate var accessesKeys: Bool {
        switch self {
        case .kvRange, .kvRangeStream, .kvPut, .kvDeleteRange, .kvTxn: true
        default: false
        }
    }

    fileprivate var changesCluster: Bool {
        switch self {
        case .clusterMemberAdd, .clusterMemberRemove, .clusterMemberUpdate, .clusterMemberPromote, .clusterMemberReplace,
            .maintenanceDowngrade, .authEnable, .authUserAdd, .authUserDelete, .authUserChangePassword, .authUserGrantRole,
            .authUserRevokeRole, .authRoleAdd, .authRoleDelete, .authRoleGrantPermission, .authRoleRevokePermission:
            true
        default: false
        }
    }
}
