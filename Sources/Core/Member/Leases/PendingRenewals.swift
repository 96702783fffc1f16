import Host

/// Lease renewals that have no answer yet. A turn looks only at those that are new, or whose obstacle is gone.
///
/// Their memory is charged to their clients' connections, here or at the member that forwarded them, and each is answered by its deadline.
struct PendingRenewals {
    struct Renewal {
        let lease: Int64
        let reply: ReplyAddress
        let deadline: Instant
    }

    enum Obstacle {
        /// Its lease's checkpoint is being cleared, or the lease is being revoked.
        case lease
        /// This leader cannot confirm any renewal at present.
        case quorum
    }

    private var arrivals: [Renewal] = []
    private var unblocked: [Renewal] = []
    private var waitingForLease: [Int64: [Renewal]] = [:]
    private var waitingForQuorum: [Renewal] = []
    private(set) var count = 0
    /// When all that wait are tried again, which keeps their leases alive and enforces their deadlines.
    private(set) var nextRetry: Instant?

    var isEmpty: Bool { count == 0 }

    mutating func add(_ renewal: Renewal) {
        arrivals.append(renewal)
        count += 1
    }

    /// Puts back a renewal that was taken and cannot be answered yet.
    mutating func wait(_ renewal: Renewal, for obstacle: Obstacle, retryBy time: Instant) {
        switch obstacle {
        case .lease: waitingForLease[renewal.lease, default: []].append(renewal)
        case .quorum: waitingForQuorum.append(renewal)
        }
        count += 1
        nextRetry = nextRetry ?? time
    }

    mutating func unblock(_ leases: [Int64]) {
        for lease in leases { unblocked += waitingForLease.removeValue(forKey: lease) ?? [] }
    }

    /// Removes the renewals that are worth an attempt.
    mutating func takeDue(now: Instant, mayConfirm: Bool) -> [Renewal] {
        if let nextRetry, nextRetry <= now { return takeAll() }
        if mayConfirm { unblocked += exchange(&waitingForQuorum, with: []) }
        let due = unblocked.isEmpty ? arrivals : exchange(&unblocked, with: []) + arrivals
        arrivals = []
        count -= due.count
        if isEmpty { self = PendingRenewals() }
        return due
    }

    mutating func takeAll() -> [Renewal] {
        defer { self = PendingRenewals() }
        return unblocked + waitingForLease.sorted { $0.key < $1.key }.flatMap(\.value) + waitingForQuorum + arrivals
    }
}
