import Bytes
import EtcdAPI

/// What one user may do by one state of users and roles. Judged the same on every member: one that judged otherwise would hold other keys than the
/// rest. Source: `server/etcdserver/apply/auth.go` of etcd 3.7.1.
public struct UserAccess {
    public let table: AuthenticationTable
    public let user: ByteText
    /// What the user was identified by; 0 for nobody.
    public let revision: UInt64
    /// The lowest key of a lease that is not below a bound; always nil where leases are not known.
    private let firstKeyOfLease: (Int64, [UInt8]) -> [UInt8]?

    /// Without knowledge of leases.
    public init(_ table: AuthenticationTable, user: ByteText, revision: UInt64) {
        self.init(table, user: user, revision: revision) { _, _ in nil }
    }

    init(_ table: AuthenticationTable, user: ByteText, revision: UInt64, firstKeyOfLease: @escaping (Int64, [UInt8]) -> [UInt8]?)
    {
        self.table = table
        self.user = user
        self.revision = revision
        self.firstKeyOfLease = firstKeyOfLease
    }

    public func refusal(_ access: AuthenticationTable.Access, _ key: [UInt8], _ rangeEnd: [UInt8] = []) -> EtcdError? {
        table.refusal(of: access, key: key, rangeEnd: rangeEnd, user, at: revision)
    }

    public func refusal(of put: PutRequest) -> EtcdError? {
        refusal(.write, put.key) ?? refusalOfKeys(of: put.lease) ?? (put.prevKv ? refusal(.read, put.key) : nil)
    }

    public func refusal(of delete: DeleteRangeRequest) -> EtcdError? {
        refusal(.write, delete.key, delete.rangeEnd) ?? (delete.prevKv ? refusal(.read, delete.key, delete.rangeEnd) : nil)
    }

    public func refusal(of transaction: TxnRequest) -> EtcdError? {
        for compare in transaction.compare {
            if let refusal = refusal(.read, compare.key, compare.rangeEnd) { return refusal }
        }
        for operation in transaction.success + transaction.failure {
            if let refusal = refusal(of: operation) { return refusal }
        }
        return nil
    }

    private func refusal(of operation: RequestOp) -> EtcdError? {
        switch operation.request {
        case .requestPut(let put): refusal(of: put)
        case .requestRange(let range): refusal(.read, range.key, range.rangeEnd)
        case .requestDeleteRange(let delete): refusal(of: delete)
        case .requestTxn(let nested): refusal(of: nested)
        case nil: nil
        }
    }

    /// Who may not write all keys of a lease may neither end it nor put a further key under it.
    func refusalOfKeys(of lease: Int64, _ access: AuthenticationTable.Access = .write) -> EtcdError? {
        guard lease != 0, table.refusalOfAdministration(user) != nil else { return nil }
        return refusalOfEachKey(of: lease, access)
    }

    /// The same without the exemption of administrators, who must then be known by the newest revision if there are keys.
    /// It checks one key in each permitted range, so its cost does not grow with the lease.
    func refusalOfEachKey(of lease: Int64, _ access: AuthenticationTable.Access = .write) -> EtcdError? {
        var unchecked: [UInt8]? = []
        while let key = unchecked.flatMap({ firstKeyOfLease(lease, $0) }) {
            if let refusal = refusal(access, key) { return refusal }
            unchecked = table.endOfPermitted(access, from: key, user)
        }
        return nil
    }
}

extension StateMachine {
    /// Whether whoever proposed an entry may do what it asks for. Decided when it is applied.
    func refusal(of request: InternalRaftRequest.Request, by header: RequestHeader) -> EtcdError? {
        let access = access(of: header.username, at: header.authRevision)
        switch request {
        case .put(let put): return access.refusal(of: put)
        case .range(let range): return access.refusal(.read, range.key, range.rangeEnd)
        case .deleteRange(let delete): return access.refusal(of: delete)
        case .txn(let transaction):
            return membership.record.worksAs34 ? access.refusalAs34(of: transaction) : access.refusal(of: transaction)
        case .leaseRevoke(let revoke):
            return membership.record.worksAs34 ? access.refusalOfEachKey(of: revoke.id) : access.refusalOfKeys(of: revoke.id)
        case .authUserGet(let get):
            return get.name == header.username ? nil : authentication.refusalOfAdministration(header.username)
        case .authRoleGet(let get):
            let isOwn = authentication.users[header.username]?.roles.contains(get.role) ?? false
            return isOwn ? nil : authentication.refusalOfAdministration(header.username)
        case .authEnable, .authDisable, .authStatus, .authUserAdd, .authUserDelete, .authUserChangePassword, .authUserGrantRole,
            .authUserRevokeRole, .authUserList, .authRoleList, .authRoleAdd, .authRoleDelete, .authRoleGrantPermission,
            .authRoleRevokePermission:
            return authentication.refusalOfAdministration(header.username)
        // Members look at who asks for these before they propose them.
        case .authenticate, .compaction, .leaseGrant, .leaseCheckpoint, .alarm, .clusterVersionSet, .clusterMemberAttrSet,
            .downgradeInfoSet, .downgradeVersionTest:
            return nil
        }
    }

    private func access(of user: ByteText, at revision: UInt64) -> UserAccess {
        UserAccess(authentication, user: user, revision: revision) { self.leases.firstKey(of: $0, from: $1) }
    }

    /// Why the user may not do this to all keys of these leases. A lease that has no keys, or is not there, is no reason.
    public func refusal(
        of access: AuthenticationTable.Access, toKeysOf leases: [Int64], _ user: ByteText, at revision: UInt64
    ) -> EtcdError? {
        guard authentication.refusalOfAdministration(user) != nil else { return nil }
        let checks: UserAccess = self.access(of: user, at: revision)
        for lease in leases {
            if let refusal = checks.refusalOfEachKey(of: lease, access) { return refusal }
        }
        return nil
    }
}
