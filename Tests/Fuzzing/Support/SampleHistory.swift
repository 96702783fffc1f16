import EtcdAPI
import Member
import Records
import Simulation

/// A data directory in which every bucket of the page file has entries, written by a real member.
struct SampleHistory {
    let disk = FaultyDisk()
    /// The page file after ``firstRequests``. The log holds the rest.
    let earlyPageFile: [UInt8]
    /// The page file as the member left it, with an older meta page and free pages.
    let pageFile: [UInt8]

    init(snapshotCount: UInt64 = 10_000, segmentSize: Int = 16 << 10) throws {
        let member = try SingleMember(on: disk, snapshotCount: snapshotCount, segmentSize: segmentSize)
        try member.submit([.changeMembership(.add(MemberRecord(id: 8, peerURLs: ["http://n:2380"], isLearner: true)))])
        try member.submit([.changeMembership(.remove(8))])
        try member.propose(Self.firstRequests)
        earlyPageFile = try member.pageFile()
        try member.propose(Self.laterRequests)
        pageFile = disk.contents(SingleMember.directory.pageFilePath) ?? []
    }

    static func key(_ number: Int) -> [UInt8] { Array("key/\(number)".utf8) }

    /// Enough for a branch page in the `key` bucket, and one value that overflows its page.
    static var firstRequests: [InternalRaftRequest.Request] {
        let puts = (0..<18).map { number in
            let value = [UInt8](repeating: 0, count: number == 9 ? 1100 : 20)
            return InternalRaftRequest.Request.put(PutRequest(key: key(number % 7), value: value, lease: Int64(number % 3)))
        }
        return [
            .clusterVersionSet(ClusterVersionSetRequest(ver: "3.6.0")), .downgradeInfoSet(DowngradeInfoSetRequest()),
            .leaseGrant(LeaseGrantRequest(ttl: 600, id: 1)), .leaseGrant(LeaseGrantRequest(ttl: 5, id: 2)),
        ] + puts + [
            .deleteRange(DeleteRangeRequest(key: key(0), rangeEnd: key(2))), .compaction(CompactionRequest(revision: 4)),
            .authUserAdd(AuthUserAddRequest(name: "root", hashedPassword: "aGFzaA==")),
            .authUserAdd(AuthUserAddRequest(name: "guest", options: UserAddOptions(noPassword: true))),
            .authRoleAdd(AuthRoleAddRequest(name: "root")), .authRoleAdd(AuthRoleAddRequest(name: "reader")),
            .authRoleGrantPermission(
                AuthRoleGrantPermissionRequest(name: "reader", perm: Permission(key: key(1), rangeEnd: key(5)))),
            .authUserGrantRole(AuthUserGrantRoleRequest(user: "root", role: "root")),
            .authUserGrantRole(AuthUserGrantRoleRequest(user: "guest", role: "reader")),
        ]
    }

    static var laterRequests: [InternalRaftRequest.Request] {
        let transaction = TxnRequest(
            compare: [Compare(target: .version, key: key(0), targetUnion: .version(0))],
            success: [
                RequestOp(request: .requestPut(PutRequest(key: key(0), value: [1], lease: 1))),
                RequestOp(request: .requestDeleteRange(DeleteRangeRequest(key: key(3), prevKv: true))),
            ],
            failure: [RequestOp(request: .requestRange(RangeRequest(key: key(0))))])
        return [
            .txn(transaction), .put(PutRequest(key: key(4), value: [2], prevKv: true)),
            .leaseCheckpoint(LeaseCheckpointRequest(checkpoints: [LeaseCheckpoint(id: 1, remainingTTL: 300)])),
            .authEnable(AuthEnableRequest()), .alarm(AlarmRequest(action: .activate, memberID: 8, alarm: .nospace)),
        ]
    }
}
