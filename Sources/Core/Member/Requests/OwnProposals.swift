import EtcdAPI
import Host
import Raft
import Records
import StateMachine

/// What the member itself puts through the log.
enum OwnRequest: Hashable {
    /// Its name and client URLs.
    case publish
    case clusterVersion(ClusterVersion)
    case endDowngrade
    case raiseNoSpace
    case liftNoSpace(MemberID)
    case raiseCorrupt(MemberID)
    case liftCorrupt(MemberID)
    case revokeLease(Int64)
    /// Remaining times of leases.
    case checkpoint([LeaseCheckpoints.Item])
    /// Checkpoints of 0 for leases that were renewed.
    case clearRenewed([Int64])
    /// Checkpoints of 0 for all leases, because a member may be etcd.
    case clearAll([Int64])
    case compact(revision: Int64)

    /// Requests whose number grows with the number of leases. Each lane has its own limit, so that none holds up another.
    enum Lane: Int, CaseIterable { case revocations, checkpoints, clearRenewed, clearAll }

    var lane: Lane? {
        switch self {
        case .revokeLease: .revocations
        case .checkpoint: .checkpoints
        case .clearRenewed: .clearRenewed
        case .clearAll: .clearAll
        default: nil
        }
    }

    /// The effect of a checkpoint depends on what precedes it in the log, so an equal one on its way cannot stand for it.
    fileprivate var isDeduplicated: Bool { lane == nil || lane == .revocations }
}

/// The member's own requests on their way through the log.
///
/// Of equal requests, checkpoints aside, one at most is on its way. One that is forwarded to another member may get lost, and nobody is
/// told: it is forgotten at its deadline, and whoever still needs it proposes it again.
struct OwnProposals {
    private struct Proposal {
        let request: OwnRequest
        let cost: Int
    }

    private let settings: MemberSettings
    private var requestIDs: RequestIDs
    /// By request id.
    private var proposals: [UInt64: Proposal] = [:]
    private var ids: [OwnRequest: UInt64] = [:]
    /// In the order of their proposal. Only the first is certain to be still on its way.
    private var deadlines: ArraySlice<(at: Instant, id: UInt64)> = []
    private var costs = [Int](repeating: 0, count: OwnRequest.Lane.allCases.count)

    init(_ settings: MemberSettings, salt: UInt64) {
        self.settings = settings
        requestIDs = RequestIDs(memberID: settings.memberID, salt: salt)
    }

    var count: Int { proposals.count }
    var nextDeadline: Instant? { deadlines.first?.at }
    func contains(_ request: OwnRequest) -> Bool { request.isDeduplicated && ids[request] != nil }
    func contains(id: UInt64) -> Bool { proposals[id] != nil }

    /// The total cost of a lane's requests.
    func load(_ lane: OwnRequest.Lane) -> Int { costs[lane.rawValue] }
    var hasCheckpoints: Bool { load(.checkpoints) + load(.clearRenewed) + load(.clearAll) > 0 }

    /// For an entry that this member proposes for a client.
    mutating func nextID() -> UInt64 { requestIDs.next() }

    /// Proposes `request` unless it is in flight already. Returns false if Raft refuses it.
    ///
    /// - Parameter cost: what it adds to the load of its lane.
    mutating func propose(_ request: OwnRequest, cost: Int = 1, _ raft: inout RaftNode, _ machine: StateMachine, now: Instant)
        -> Bool
    {
        if contains(request) { return true }
        let id = requestIDs.next()
        guard (try? raft.propose([settings.encoded(request, id: id, machine.authentication)])) != nil else { return false }
        proposals[id] = Proposal(request: request, cost: cost)
        if request.isDeduplicated { ids[request] = id }
        if let lane = request.lane { costs[lane.rawValue] += cost }
        deadlines.append((now + settings.requestTimeout, id))
        return true
    }

    /// Its entry was applied. nil for what is no request of this member's, or none that it still waits for.
    @discardableResult
    mutating func finish(_ id: UInt64) -> OwnRequest? {
        // Asked for every entry, when there is hardly ever anything to find.
        guard !proposals.isEmpty, let proposal = proposals.removeValue(forKey: id) else { return nil }
        if proposal.request.isDeduplicated { ids[proposal.request] = nil }
        if let lane = proposal.request.lane { costs[lane.rawValue] -= proposal.cost }
        while let first = deadlines.first, proposals[first.id] == nil { deadlines.removeFirst() }
        return proposal.request
    }

    mutating func expire(_ now: Instant) {
        while let first = deadlines.first, first.at <= now { finish(first.id) }
    }

    /// For when it may have been lost. Clients wait for it, and proposing it twice is harmless.
    mutating func forgetPublication() {
        if let id = ids[.publish] { finish(id) }
    }

    /// The next leader sees to leases and versions anew.
    mutating func steppedDown() {
        let publication = ids[.publish]
        for (_, id) in deadlines.filter({ $0.id != publication }) { finish(id) }
    }
}

extension MemberSettings {
    /// A proposal that changes no data and makes every member take a ``StateCheckpoint``.
    public func checkpointProposal(id: UInt64, _ status: MemberStatus) -> MemberCommand {
        .propose(payload: encoded(.publish, id: id, status.authentication), id: id, afterCompaction: false)
    }

    /// Members of etcd 3.5 write about members and versions with bare v2 requests, later ones with v3 requests. The log must hold what its
    /// readers know.
    fileprivate func encoded(_ request: OwnRequest, id: UInt64, _ authentication: AuthenticationTable) -> [UInt8] {
        if behavesAs < ClusterVersion(3, 6), let (path, value) = v2Write(for: request) {
            var write = V2Request(id: id, method: "PUT", path: path, value: value)
            write.claimsLockKeys = request == .publish && claimsLockKeys
            return write.encoded()
        }
        var header = RequestHeader(id: id)
        // What the member does by itself it does as root, as etcd's leader does.
        if authentication.isEnabled {
            header = RequestHeader(id: id, username: AuthenticationTable.root, authRevision: authentication.revision)
        }
        return InternalRaftRequest(header: header, request: v3Request(for: request)).encoded()
    }

    private func v2Write(for request: OwnRequest) -> (path: String, value: [UInt8])? {
        switch request {
        case .publish:
            let record = MemberRecord(id: memberID, name: name, clientURLs: clientURLs)
            return ("/0/members/\(MemberIdentity.text(memberID))/attributes", record.attributesJSON)
        case .clusterVersion(let version): return ("/0/version", Array(version.description.utf8))
        default: return nil
        }
    }

    private func v3Request(for request: OwnRequest) -> InternalRaftRequest.Request {
        func alarm(_ action: AlarmRequest.AlarmAction, _ member: MemberID, _ type: AlarmType) -> InternalRaftRequest.Request {
            .alarm(AlarmRequest(action: action, memberID: member, alarm: type))
        }
        return switch request {
        case .publish:
            .clusterMemberAttrSet(
                ClusterMemberAttrSetRequest(
                    memberID: memberID, memberAttributes: .init(name: name, clientUrls: clientURLs),
                    claimsLockKeys: claimsLockKeys))
        case .clusterVersion(let version): .clusterVersionSet(ClusterVersionSetRequest(ver: version.description))
        case .endDowngrade: .downgradeInfoSet(DowngradeInfoSetRequest())
        case .raiseNoSpace: alarm(.activate, memberID, .nospace)
        case .liftNoSpace(let member): alarm(.deactivate, member, .nospace)
        case .raiseCorrupt(let member): alarm(.activate, member, .corrupt)
        case .liftCorrupt(let member): alarm(.deactivate, member, .corrupt)
        case .revokeLease(let id): .leaseRevoke(LeaseRevokeRequest(id: id))
        case .checkpoint(let items):
            .leaseCheckpoint(
                LeaseCheckpointRequest(checkpoints: items.map { LeaseCheckpoint(id: $0.id, remainingTTL: $0.seconds) }))
        case .clearRenewed(let ids), .clearAll(let ids):
            .leaseCheckpoint(LeaseCheckpointRequest(checkpoints: ids.map { LeaseCheckpoint(id: $0, remainingTTL: 0) }))
        case .compact(let revision): .compaction(CompactionRequest(revision: revision))
        }
    }
}
