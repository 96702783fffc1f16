import EtcdAPI
import StateMachine
import Tenants

extension Procedure {
    /// Renewals, revocations, logins, health checks and administration are never limited. For deletes, see ``LimitedDelete``.
    var isLimited: Bool {
        switch self {
        case .kvRange, .kvRangeStream, .kvPut, .kvTxn, .leaseGrant, .leaseTimeToLive, .leaseLeases, .lock, .electionCampaign,
            .electionProclaim, .electionLeader, .electionObserve, .kvDeleteRange, .lockUnlock, .electionResign:
            true
        default: false
        }
    }
}

/// What a request asks of the limits. One that is malformed counts as a request, and its handler refuses it.
struct LimitedRequest {
    var demand: Demand
    private(set) var write: PlannedWrite?

    /// - Parameter message: borrowed, and not kept.
    init(_ procedure: Procedure, _ message: UnsafeRawBufferPointer) {
        demand = Demand(size: message.count)
        switch procedure {
        case .kvPut:
            write = (try? BorrowedPutRequest(message)).map {
                PlannedWrite(key: Array($0.key), size: $0.ignoreValue ? nil : $0.value.count)
            }
        case .kvTxn: write = (try? TxnRequest(decoding: message)).map(PlannedWrite.init)
        case .kvDeleteRange: if let delete = try? DeleteRangeRequest(decoding: message) { addDelete(delete) }
        case .lockUnlock: if let unlock = try? UnlockRequest(decoding: message) { addDelete(DeleteRangeRequest(key: unlock.key)) }
        case .electionResign:
            if let leader = (try? ResignRequest(decoding: message))?.leader {
                write = PlannedWrite(.deletion(of: leader.key, createdAt: leader.rev))
                demand.writtenBytes = leader.key.count
            }
        case .leaseGrant: demand.leaseTTL = (try? LeaseGrantRequest(decoding: message)).map { Int(clamping: $0.ttl) }
        case .lock:
            if let lock = try? LockRequest(decoding: message) { addCandidate(lock.name, lease: lock.lease, size: 0) }
        case .electionCampaign:
            if let campaign = try? CampaignRequest(decoding: message) {
                addCandidate(campaign.name, lease: campaign.lease, size: campaign.value.count)
            }
        case .electionProclaim:
            if let request = try? ProclaimRequest(decoding: message), let leader = request.leader {
                addPut(leader.key, lease: leader.lease, size: request.value.count)
            }
        default: break
        }
        if let write, write.transaction.flatMap({ ReadOnlyTransaction($0) }) == nil { demand.writtenBytes += message.count }
    }

    private mutating func addDelete(_ delete: DeleteRangeRequest) {
        write = PlannedWrite(TxnRequest(success: [RequestOp(request: .requestDeleteRange(delete))]))
    }

    private mutating func addCandidate(_ name: [UInt8], lease: Int64, size: Int) {
        addPut(name + [UInt8(ascii: "/")] + String(lease == 0 ? .max : lease, radix: 16).utf8, lease: lease, size: size)
    }

    private mutating func addPut(_ key: [UInt8], lease: Int64, size: Int) {
        write = PlannedWrite(key: key, size: size)
        // The transaction of a lock or election names its key up to three times.
        demand.writtenBytes = 2 * key.count
        if lease == 0 { demand.leaseTTL = Int(ConcurrencyService.leaseSeconds) }
    }
}
