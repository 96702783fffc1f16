import Budget
import Host
import Raft

/// Proposals that have not entered any log: the ``ProposalWindow`` is full, no leader is known, or leadership is being handed over.
///
/// Clients take turns, weighted by bytes. Small and large proposals have separate queues and windows, so that a small one never waits for
/// a large one to be admitted, even of the same client.
struct QueuedProposals: ~Copyable {
    /// Past either limit, the newest proposals of the client with the largest backlog are refused.
    static let largestSize = 64 << 20
    static let largestCount = 20_000

    /// What small proposals of clients without a backlog may take beyond the window, so that they need not wait for it.
    private static let reserve = 32 << 10

    struct Proposal {
        /// Stands for the work that every entry causes.
        private static let overhead = 256

        let id: UInt64
        let payload: [UInt8]
        let origin: ProposalOrigin

        var cost: Int { payload.count + origin.extraCost + Self.overhead }
        var isLarge: Bool { cost > 16 << 10 }
    }

    private struct Flow: Hashable {
        let client: Int
        let isUrgent: Bool
        /// Sizes that differ by a factor of 16 do not wait for each other: clients behind a proxy share one connection.
        let sizeClass: Int

        init(_ proposal: Proposal) {
            (client, isUrgent) = (proposal.origin.client, proposal.origin.isUrgent)
            sizeClass = (Int.bitWidth - proposal.cost.leadingZeroBitCount + 1) / 4
        }
    }

    var window = ProposalWindow()
    /// Limits the bytes in flight besides the window: see ``QuotaCompaction/space(_:now:)``.
    var space: Int = .max
    /// Nothing is forwarded to this leader for a moment, because the last proposals could not be sent to it.
    var pause: (leader: MemberID, end: Instant)?
    /// Since the last ``admit(backlog:)``. Without a backlog they never enter the fair queues.
    private var arrivals: [Proposal] = []
    /// Admitted, but raft has not taken them yet.
    private var admitted: [Proposal] = []
    private var small = FairQueue<Flow, Proposal>()
    private var large = FairQueue<Flow, Proposal>()
    private(set) var size = 0

    var count: Int { arrivals.count + admitted.count + small.count + large.count }
    var isEmpty: Bool { count == 0 }
    /// Proposals wait for the window.
    var hasBacklog: Bool { admitted.isEmpty && !isEmpty }

    /// Returns the ids of the proposals that were evicted for it, which may include its own.
    mutating func add(_ proposal: Proposal) -> [UInt64] {
        arrivals.append(proposal)
        size += proposal.payload.count
        var evicted: [UInt64] = []
        // One proposal is taken however large it is.
        while count > Self.largestCount || (size > Self.largestSize && count > 1) {
            for proposal in exchange(&arrivals, with: []) { enqueue(proposal) }
            let evictsLarge = small.isEmpty || (count <= Self.largestCount ? !large.isEmpty : large.count > small.count)
            guard let last = evictsLarge ? large.popLast() : small.popLast() else { break }
            size -= last.payload.count
            evicted.append(last.id)
        }
        return evicted
    }

    private mutating func enqueue(_ proposal: Proposal) {
        if proposal.isLarge {
            large.add(proposal, flow: Flow(proposal), cost: proposal.cost)
        } else {
            small.add(proposal, flow: Flow(proposal), cost: proposal.origin.isUrgent ? 1 : proposal.cost)
        }
    }

    /// nil if not even the reserve may be used.
    private func available(_ backlog: PageFileBacklog) -> ProposalWindow.Load? {
        let (free, left): (ProposalWindow.Load, Int) = (window.free(backlog: backlog), space - window.bytesInFlight)
        return left > 0 ? ProposalWindow.Load(small: min(free.small, left), large: min(free.large, left)) : nil
    }

    /// What to propose now. The same proposals are returned until ``proposed(isTaken:now:)``.
    mutating func admit(backlog: PageFileBacklog) -> [Proposal] {
        guard admitted.isEmpty else { return admitted }
        guard var free = available(backlog) else {
            for proposal in exchange(&arrivals, with: []) { enqueue(proposal) }
            return []
        }
        let arriving = ProposalWindow.Load(arrivals)
        if small.isEmpty, large.isEmpty, arriving.small <= max(0, free.small), arriving.large <= max(0, free.large) {
            swap(&admitted, &arrivals)
            return admitted
        }
        var reserve = min(Self.reserve, free.small + Self.reserve)
        for proposal in exchange(&arrivals, with: []) {
            if reserve > 0, !proposal.isLarge, !small.contains(Flow(proposal)) {
                admitted.append(proposal)
                reserve -= proposal.cost
                free.small -= proposal.cost
            } else {
                enqueue(proposal)
            }
        }
        // With two batches in flight, the followers work on one while this member writes the next.
        free.small = min(free.small, window.smallLimit / 2)
        while free.small > 0, let next = small.popFirst() {
            admitted.append(next)
            free.small -= next.cost
        }
        while free.large > 0, let next = large.popFirst() {
            admitted.append(next)
            free.large -= next.cost
        }
        return admitted
    }

    /// Raft has taken or refused what was admitted.
    mutating func proposed(isTaken: Bool, now: Instant) {
        if isTaken, let last = admitted.last { window.sent(ProposalWindow.Load(admitted), lastID: last.id, now: now) }
        for proposal in admitted { size -= proposal.payload.count }
        admitted = []
    }

    /// When more can be admitted without anything arriving.
    func nextWake(_ now: Instant, backlog: PageFileBacklog, lostAfter: Instant.Span) -> Instant? {
        guard hasBacklog else { return pause?.end }
        let free: ProposalWindow.Load = available(backlog) ?? ProposalWindow.Load()
        if !arrivals.isEmpty || (free.small > 0 && !small.isEmpty) || (free.large > 0 && !large.isEmpty) { return now }
        return window.oldestSentAt.map { $0 + lostAfter }
    }

    /// Returns the ids that were still queued.
    mutating func remove(_ ids: Set<UInt64>) -> [UInt64] {
        guard !isEmpty else { return [] }
        let isRemoved: (Proposal) -> Bool = { ids.contains($0.id) }
        let removed = (admitted + arrivals).filter(isRemoved) + small.remove(where: isRemoved) + large.remove(where: isRemoved)
        admitted.removeAll(where: isRemoved)
        arrivals.removeAll(where: isRemoved)
        for proposal in removed { size -= proposal.payload.count }
        return removed.map(\.id)
    }
}
