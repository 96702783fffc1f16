import Host

/// Keeps the page file within a margin of its quota, which itself counts only the pages in use.
///
/// Free pages may be too scattered for a large value, or held by a reader. A write that would grow the file beyond the limit then waits
/// for a defragmentation, and is refused if that takes too long. No alarm is raised, because the condition passes by itself.
struct FileSizeLimit {
    /// Shorter than the timeout of a request.
    private static let patience: Instant.Span = .seconds(3)
    /// A row up to this length needs no adjacent pages.
    private static let singlePageBytes: Int = 1 << 10
    /// Free pages that the next commits need for their branches.
    private static let commitBytes: Int = 64 << 10

    private let quota: Int
    private var size: Int = 0
    /// A file that was opened oversized gets the margin on top of that.
    private var smallestSize: Int = .max
    private var freeSpace: (total: Int, longestRun: Int) = (0, 0)
    /// Oldest first.
    private var held: [(proposal: QueuedProposals.Proposal, deadline: Instant)] = []
    private var heldBytes: Int = 0
    private var hasOldReaders: Bool = false
    /// From a refusal until readers release their pages.
    private(set) var isRefusing: Bool = false

    init(quota: Int64?) { self.quota = Int(clamping: quota ?? .max) }

    var isOverQuota: Bool { size > quota }
    var isHolding: Bool { !held.isEmpty }
    /// Writes through other members are not held, and can take the file beyond the limit.
    var isReached: Bool { isHolding || isRefusing || isOverQuota && headroom == 0 }
    var nextWake: Instant? { held.first?.deadline }

    private var headroom: Int { max(0, max(quota, smallestSize) + quota / 5 - size) }

    mutating func committed(size: Int64, freeSpace: (total: Int, longestRun: Int)?, hasOldReaders: Bool) {
        (self.hasOldReaders, isRefusing) = (hasOldReaders, isRefusing && hasOldReaders)
        self.size = Int(clamping: size)
        smallestSize = min(smallestSize, self.size)
        self.freeSpace = freeSpace ?? (0, 0)
    }

    mutating func fileReplaced() { (size, smallestSize, isRefusing) = (0, .max, false) }

    /// `inFlight`: the bytes that have been admitted, and are not in the page file yet.
    func admits(_ proposal: QueuedProposals.Proposal, inFlight: @autoclosure () -> Int) -> Bool {
        let bytes: Int = proposal.origin.quotaCost
        guard isOverQuota, bytes > 0 else { return true }
        let usable: Int = min(freeSpace.total - Self.commitBytes, bytes <= Self.singlePageBytes ? .max : freeSpace.longestRun)
        return bytes + inFlight() <= max(headroom, usable)
    }

    /// Returns false if too many wait already.
    mutating func hold(_ proposal: QueuedProposals.Proposal, now: Instant) -> Bool {
        guard heldBytes < QueuedProposals.largestSize, held.count < QueuedProposals.largestCount else { return false }
        held.append((proposal, now + Self.patience))
        heldBytes += proposal.payload.count
        return true
    }

    mutating func takeAdmitted(inFlight: Int) -> [QueuedProposals.Proposal] {
        var bytes: Int = inFlight
        return take { [before = self] proposal, _ in
            guard before.admits(proposal, inFlight: bytes) else { return false }
            bytes += proposal.origin.quotaCost
            return true
        }
    }

    mutating func takeExpired(now: Instant) -> [UInt64] {
        guard let nextWake, nextWake <= now else { return [] }
        isRefusing = hasOldReaders
        return take { $1 <= now }.map(\.id)
    }

    /// Returns the ids of the removed writes.
    mutating func remove(where isRemoved: (QueuedProposals.Proposal) -> Bool) -> [UInt64] {
        take { proposal, _ in isRemoved(proposal) }.map(\.id)
    }

    private mutating func take(where isTaken: (QueuedProposals.Proposal, Instant) -> Bool) -> [QueuedProposals.Proposal] {
        var taken: [QueuedProposals.Proposal] = []
        for entry in exchange(&held, with: []) {
            if isTaken(entry.proposal, entry.deadline) { taken.append(entry.proposal) } else { held.append(entry) }
        }
        for proposal in taken { heldBytes -= proposal.payload.count }
        return taken
    }
}
