import Bytes
import EtcdAPI
import MVCC
import PageStore
import Raft
import Records
import StateMachine
import StoredCluster

/// What the small buckets of a page file hold.
struct StoredState {
    var consistentIndex: UInt64 = 0
    var term: UInt64 = 0
    var leases: LeaseTable
    var alarms = AlarmTable()
    var downgrade: DowngradeRecord?
    var authentication = AuthenticationTable()
    var leaseCheckpoints: LeaseCheckpoints?
    var clusterVersion: ClusterVersion?
    var membership = MembershipRecord()
    var passedOverV2Index: UInt64 = 0

    init(_ pages: ReadTransaction, _ settings: MemberSettings) throws {
        leases = LeaseTable(electionTimeout: settings.electionTimeout, heartbeatInterval: settings.heartbeatInterval)
        let meta = try pages.bucket(BucketName.meta.name)
        consistentIndex = try SmallBuckets.consistentIndex(pages)
        term = try SmallBuckets.term(pages)
        try SmallBuckets.forEach(pages, .lease) { key, value in
            try leases.restore(value)
            let id = key.reduce(Int64(0)) { $0 << 8 | Int64($1) }
            try StoredState.requireOwnKey(key.count == 8 && leases.contains(id), "lease")
        }
        var members: [AlarmMember] = []
        try SmallBuckets.forEach(pages, .alarm) { key, _ in members.append(try AlarmMember(decoding: key)) }
        alarms = AlarmTable(members)
        if let bytes = try pages.bucket(BucketName.cluster.name)?.value(Array("downgrade".utf8)) {
            downgrade = try DowngradeRecord(decodingJSON: [UInt8](bytes))
        }
        membership = try MembershipRecord(storedIn: pages)
        clusterVersion = membership.clusterVersion.take()
        passedOverV2Index = try SmallBuckets.number(meta?.value(MetaKey.passedOverV2Write))
        if let bytes = try meta?.value(MetaKey.leaseCheckpoints) { leaseCheckpoints = try LeaseCheckpoints(decoding: bytes) }
        authentication = try StoredState.authentication(pages)
    }

    fileprivate static func authentication(_ pages: ReadTransaction) throws -> AuthenticationTable {
        let bucket = try pages.bucket(BucketName.auth.name)
        let revision = try bucket?.value(Array("authRevision".utf8)).map { try SmallBuckets.number($0) }
        let enabled = try bucket?.value(Array("authEnabled".utf8))
        var users: [UserRecord] = []
        try SmallBuckets.forEach(pages, .authUsers) { key, value in
            let user = try UserRecord(decoding: value)
            try requireOwnKey(key.elementsEqual(user.name), "user")
            users.append(user)
        }
        var roles: [RoleRecord] = []
        try SmallBuckets.forEach(pages, .authRoles) { key, value in
            let role = try RoleRecord(decoding: value)
            try requireOwnKey(key.elementsEqual(role.name), "role")
            roles.append(role)
        }
        return AuthenticationTable(
            isEnabled: enabled.map { $0.count == 1 && $0[0] == 1 } ?? false, revision: revision ?? 1, users: users, roles: roles)
    }

    /// A record under a damaged key looks right in memory, but outlasts its own deletion.
    private static func requireOwnKey(_ isUnderOwnKey: Bool, _ kind: String) throws(DecodeError) {
        guard isUnderOwnKey else { throw .invalid("a \(kind) is stored under the wrong key") }
    }

}

extension AuthenticationTable {
    public init(storedIn pages: ReadTransaction) throws { self = try StoredState.authentication(pages) }
}
