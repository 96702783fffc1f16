import EtcdAPI
import Raft

/// The leases that unapplied entries of a leader's log grant. It reads each entry once, so it holds for one term only.
struct UnappliedGrants {
    /// The newest grant of each lease.
    private var indexes: [Int64: LogIndex] = [:]
    /// In the order of the log.
    private var grants: ArraySlice<(index: LogIndex, lease: Int64)> = []
    private var lastRead: LogIndex = 0

    /// As of the last ``update(_:)``.
    func contains(_ lease: Int64) -> Bool { indexes[lease] != nil }

    mutating func update(_ raft: borrowing RaftNode) {
        while let first = grants.first, first.index <= raft.applied {
            if indexes[first.lease] == first.index { indexes[first.lease] = nil }
            grants.removeFirst()
        }
        for entry in raft.entries(after: max(lastRead, raft.applied), through: raft.lastIndex, maximumBytes: .max) {
            guard entry.kind == .normal, let lease = InternalRaftRequest.leaseGranted(by: entry.data) else { continue }
            indexes[lease] = entry.index
            grants.append((entry.index, lease))
        }
        lastRead = raft.lastIndex
    }
}
