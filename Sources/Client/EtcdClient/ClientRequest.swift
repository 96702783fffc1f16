import EtcdAPI

/// A request that has one answer, with the procedure that takes it.
public protocol ClientRequest: Message {
    associatedtype Response: Message
    static var procedure: Procedure { get }
}

extension RangeRequest: ClientRequest {
    public typealias Response = RangeResponse
    public static var procedure: Procedure { .kvRange }
}
extension PutRequest: ClientRequest {
    public typealias Response = PutResponse
    public static var procedure: Procedure { .kvPut }
}
extension DeleteRangeRequest: ClientRequest {
    public typealias Response = DeleteRangeResponse
    public static var procedure: Procedure { .kvDeleteRange }
}
extension TxnRequest: ClientRequest {
    public typealias Response = TxnResponse
    public static var procedure: Procedure { .kvTxn }
}
extension CompactionRequest: ClientRequest {
    public typealias Response = CompactionResponse
    public static var procedure: Procedure { .kvCompact }
}

extension LeaseGrantRequest: ClientRequest {
    public typealias Response = LeaseGrantResponse
    public static var procedure: Procedure { .leaseGrant }
}
extension LeaseRevokeRequest: ClientRequest {
    public typealias Response = LeaseRevokeResponse
    public static var procedure: Procedure { .leaseRevoke }
}
/// A stream's, of which one question and one answer are used.
extension LeaseKeepAliveRequest: ClientRequest {
    public typealias Response = LeaseKeepAliveResponse
    public static var procedure: Procedure { .leaseKeepAlive }
}
extension LeaseTimeToLiveRequest: ClientRequest {
    public typealias Response = LeaseTimeToLiveResponse
    public static var procedure: Procedure { .leaseTimeToLive }
}
extension LeaseLeasesRequest: ClientRequest {
    public typealias Response = LeaseLeasesResponse
    public static var procedure: Procedure { .leaseLeases }
}

extension MemberAddRequest: ClientRequest {
    public typealias Response = MemberAddResponse
    public static var procedure: Procedure { .clusterMemberAdd }
}
extension MemberRemoveRequest: ClientRequest {
    public typealias Response = MemberRemoveResponse
    public static var procedure: Procedure { .clusterMemberRemove }
}
extension MemberUpdateRequest: ClientRequest {
    public typealias Response = MemberUpdateResponse
    public static var procedure: Procedure { .clusterMemberUpdate }
}
extension MemberListRequest: ClientRequest {
    public typealias Response = MemberListResponse
    public static var procedure: Procedure { .clusterMemberList }
}
extension MemberPromoteRequest: ClientRequest {
    public typealias Response = MemberPromoteResponse
    public static var procedure: Procedure { .clusterMemberPromote }
}
extension MemberReplaceRequest: ClientRequest {
    public typealias Response = MemberReplaceResponse
    public static var procedure: Procedure { .clusterMemberReplace }
}

extension AlarmRequest: ClientRequest {
    public typealias Response = AlarmResponse
    public static var procedure: Procedure { .maintenanceAlarm }
}
extension StatusRequest: ClientRequest {
    public typealias Response = StatusResponse
    public static var procedure: Procedure { .maintenanceStatus }
}
extension DefragmentRequest: ClientRequest {
    public typealias Response = DefragmentResponse
    public static var procedure: Procedure { .maintenanceDefragment }
}
extension HashKVRequest: ClientRequest {
    public typealias Response = HashKVResponse
    public static var procedure: Procedure { .maintenanceHashKV }
}
extension MoveLeaderRequest: ClientRequest {
    public typealias Response = MoveLeaderResponse
    public static var procedure: Procedure { .maintenanceMoveLeader }
}
extension DowngradeRequest: ClientRequest {
    public typealias Response = DowngradeResponse
    public static var procedure: Procedure { .maintenanceDowngrade }
}

extension ActivityRequest: ClientRequest {
    public typealias Response = ActivityResponse
    public static var procedure: Procedure { .activity }
}

extension AuthEnableRequest: ClientRequest {
    public typealias Response = AuthEnableResponse
    public static var procedure: Procedure { .authEnable }
}
extension AuthDisableRequest: ClientRequest {
    public typealias Response = AuthDisableResponse
    public static var procedure: Procedure { .authDisable }
}
extension AuthStatusRequest: ClientRequest {
    public typealias Response = AuthStatusResponse
    public static var procedure: Procedure { .authStatus }
}
extension AuthenticateRequest: ClientRequest {
    public typealias Response = AuthenticateResponse
    public static var procedure: Procedure { .authenticate }
}
extension AuthUserAddRequest: ClientRequest {
    public typealias Response = AuthUserAddResponse
    public static var procedure: Procedure { .authUserAdd }
}
extension AuthUserGetRequest: ClientRequest {
    public typealias Response = AuthUserGetResponse
    public static var procedure: Procedure { .authUserGet }
}
extension AuthUserListRequest: ClientRequest {
    public typealias Response = AuthUserListResponse
    public static var procedure: Procedure { .authUserList }
}
extension AuthUserDeleteRequest: ClientRequest {
    public typealias Response = AuthUserDeleteResponse
    public static var procedure: Procedure { .authUserDelete }
}
extension AuthUserChangePasswordRequest: ClientRequest {
    public typealias Response = AuthUserChangePasswordResponse
    public static var procedure: Procedure { .authUserChangePassword }
}
extension AuthUserGrantRoleRequest: ClientRequest {
    public typealias Response = AuthUserGrantRoleResponse
    public static var procedure: Procedure { .authUserGrantRole }
}
extension AuthUserRevokeRoleRequest: ClientRequest {
    public typealias Response = AuthUserRevokeRoleResponse
    public static var procedure: Procedure { .authUserRevokeRole }
}
extension AuthRoleAddRequest: ClientRequest {
    public typealias Response = AuthRoleAddResponse
    public static var procedure: Procedure { .authRoleAdd }
}
extension AuthRoleGetRequest: ClientRequest {
    public typealias Response = AuthRoleGetResponse
    public static var procedure: Procedure { .authRoleGet }
}
extension AuthRoleListRequest: ClientRequest {
    public typealias Response = AuthRoleListResponse
    public static var procedure: Procedure { .authRoleList }
}
extension AuthRoleDeleteRequest: ClientRequest {
    public typealias Response = AuthRoleDeleteResponse
    public static var procedure: Procedure { .authRoleDelete }
}
extension AuthRoleGrantPermissionRequest: ClientRequest {
    public typealias Response = AuthRoleGrantPermissionResponse
    public static var procedure: Procedure { .authRoleGrantPermission }
}
extension AuthRoleRevokePermissionRequest: ClientRequest {
    public typealias Response = AuthRoleRevokePermissionResponse
    public static var procedure: Procedure { .authRoleRevokePermission }
}

extension LockRequest: ClientRequest {
    public typealias Response = LockResponse
    public static var procedure: Procedure { .lock }
}
extension CampaignRequest: ClientRequest {
    public typealias Response = CampaignResponse
    public static var procedure: Procedure { .electionCampaign }
}
