import EtcdAPI
import Tenants

extension Procedure {
    /// Deletes, renewals, logins, health checks and administration are never limited, so that a tenant can always clean up.
    var isLimited: Bool {
        switch self {
        case .kvRange, .kvRangeStream, .kvPut, .kvTxn, .leaseGrant, .leaseTimeToLive, .leaseLeases, .lock, .electionCampaign,
            .electionProclaim, .electionLeader, .electionObserve:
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
        if write?.hasPut == true { demand.writtenBytes = message.count }
    }

    private mutating func addCandidate(_ name: [UInt8], lease: Int64, size: Int) {
        addPut(name + [UInt8(ascii: "/")] + String(lease == 0 ? .max : lease, radix: 16).utf8, lease: lease, size: size)
    }

    private mutating func addPut(_ key: [UInt8], lease: Int64, size: Int) {
        write = PlannedWrite(key: key, size: size)
        if lease == 0 { demand.leaseTTL = Int(ConcurrencyService.leaseSeconds) }
    }
}
