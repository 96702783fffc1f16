import Bytes
import EtcdAPI
import MVCC
import PageStore
import Raft
import Records
import StateMachine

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
        consistentIndex = try StoredState.consistentIndex(pages)
        term = try StoredState.term(pages)
        try StoredState.forEach(pages, .lease) { key, value in
            try leases.restore(value)
            let id = key.reduce(Int64(0)) { $0 << 8 | Int64($1) }
            try StoredState.requireOwnKey(key.count == 8 && leases.contains(id), "lease")
        }
        var members: [AlarmMember] = []
        try StoredState.forEach(pages, .alarm) { key, _ in members.append(try AlarmMember(decoding: key)) }
        alarms = AlarmTable(members)
        if let bytes = try pages.bucket(BucketName.cluster.name)?.value(Array("downgrade".utf8)) {
            downgrade = try DowngradeRecord(decodingJSON: [UInt8](bytes))
        }
        membership = try MembershipRecord(storedIn: pages)
        clusterVersion = membership.clusterVersion
        passedOverV2Index = try StoredState.number(meta?.value(MetaKey.passedOverV2Write))
        if let bytes = try meta?.value(MetaKey.leaseCheckpoints) { leaseCheckpoints = try LeaseCheckpoints(decoding: bytes) }
        authentication = try StoredState.authentication(pages)
    }

    fileprivate static func authentication(_ pages: ReadTransaction) throws -> AuthenticationTable {
        let bucket = try pages.bucket(BucketName.auth.name)
        let revision = try bucket?.value(Array("authRevision".utf8)).map { try number($0) }
        let enabled = try bucket?.value(Array("authEnabled".utf8))
        var users: [UserRecord] = []
        try forEach(pages, .authUsers) { key, value in
            let user = try UserRecord(decoding: value)
            try requireOwnKey(key.elementsEqual(user.name), "user")
            users.append(user)
        }
        var roles: [RoleRecord] = []
        try forEach(pages, .authRoles) { key, value in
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

    static func consistentIndex(_ pages: ReadTransaction) throws -> UInt64 {
        try number(pages.bucket(BucketName.meta.name)?.value(MetaKey.consistentIndex))
    }

    /// Of the newest entry applied; 0 where etcd before 3.5 wrote the file last.
    static func term(_ pages: ReadTransaction) throws -> UInt64 {
        try number(pages.bucket(BucketName.meta.name)?.value(MetaKey.term))
    }

    /// A counter: an index, a term or a revision. None gets near the limit, and counting on from above it could overflow.
    private static func number(_ bytes: UnsafeRawBufferPointer?) throws(DecodeError) -> UInt64 {
        guard let bytes else { return 0 }
        var reader = ByteReader(bytes)
        let number = try reader.bigEndian(UInt64.self)
        guard number < 1 << 62 else { throw .invalid("a counter of \(number) is out of range") }
        return number
    }

    static func members(_ pages: ReadTransaction) throws -> [MemberRecord] {
        var members: [MemberRecord] = []
        try forEach(pages, .members) { _, value in members.append(try MemberRecord(decodingJSON: [UInt8](value))) }
        return members.sorted { $0.id < $1.id }
    }

    fileprivate static func removedMembers(_ pages: ReadTransaction) throws -> [MemberID] {
        var removed: [MemberID] = []
        try forEach(pages, .membersRemoved) { key, _ in
            if let id = MemberIdentity.parse(String(decoding: key, as: UTF8.self)) { removed.append(id) }
        }
        return removed
    }

    private static func forEach(
        _ pages: ReadTransaction, _ name: BucketName, _ body: (UnsafeRawBufferPointer, UnsafeRawBufferPointer) throws -> Void
    ) throws {
        guard var cursor = try pages.bucket(name.name)?.cursor() else { return }
        var isValid = try cursor.first()
        while isValid {
            try body(cursor.key, cursor.value)
            isValid = try cursor.next()
        }
    }
}

extension AuthenticationTable {
    public init(storedIn pages: ReadTransaction) throws { self = try StoredState.authentication(pages) }
}

extension MembershipRecord {
    init(storedIn pages: ReadTransaction) throws {
        self.init(
            members: try StoredState.members(pages), removed: try StoredState.removedMembers(pages),
            clusterVersion: try pages.storedClusterVersion().map(ClusterVersion.init(parsing:)))
    }
}

extension ReadTransaction {
    fileprivate func storedClusterVersion() throws(PageFileError) -> String? {
        try bucket(BucketName.cluster.name)?.value(Array("clusterVersion".utf8)).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Nil in files of etcd before 3.6.
    public func storageVersion() throws(PageFileError) -> String? {
        try bucket(BucketName.meta.name)?.value(MetaKey.storageVersion).map { String(decoding: $0, as: UTF8.self) }
    }

    /// nil unless an unknown release of etcd has written the file.
    /// - Parameter name: of the file, for the message.
    public func refusalOfRelease(_ name: String) throws(PageFileError) -> String? {
        try [storageVersion(), storedClusterVersion()].compactMap { try? ClusterVersion(parsing: $0 ?? "") }.max()?
            .refusalAsUnknown(name).map { $0 + ": downgrade it with etcd first" }
    }
}
