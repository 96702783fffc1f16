import Host

/// Limits the bytes that this member has proposed and not yet applied.
///
/// Whatever is in the log delays all that comes after it, and one write to the WAL delays the heartbeats. So the backlog of a writer that is
/// faster than the disk or the network has to stay in ``QueuedProposals``, where others can pass it. The window grows while that adds little
/// latency, so that distant members and slow syncs still get large batches.
struct ProposalWindow {
    static let smallest = 256 << 10
    /// A thousand ordinary writes share one sync, however slow it is.
    private static let smallestForSmall = 640 << 10
    static let largest = 8 << 20
    /// For small proposals while the page file is far behind.
    private static let trickle = 64 << 10
    /// A batch of at most this cost, alone in flight, shows the latency of disk and network.
    private static let lightLoad = 16 << 10
    /// Accepted even where disk and network are much faster.
    private static let acceptedLatency = Instant.Span.milliseconds(10)
    /// From this latency on there are too few round trips in a second for the window to grow by a quarter with each.
    private static let distantLatency = Instant.Span.milliseconds(20)

    /// Costs of small and of large proposals. Each kind has the whole window.
    struct Load {
        var small = 0
        var large = 0

        init(small: Int = 0, large: Int = 0) { (self.small, self.large) = (small, large) }

        init(_ proposals: [QueuedProposals.Proposal]) {
            for proposal in proposals {
                if proposal.isLarge { large += proposal.cost } else { small += proposal.cost }
            }
        }
    }

    private struct Batch {
        let load: Load
        let lastID: UInt64
        let sentAt: Instant
    }

    private(set) var limit = ProposalWindow.smallest
    /// In the order of the log.
    private var batches: [Batch] = []
    private var lastIDs: Set<UInt64> = []
    private var inFlight = Load()
    /// The newest batch that was applied since the last ``adapt(now:hasBacklog:longestLatency:)``, and the cost of all of them.
    private var finished: (sentAt: Instant, cost: Int)?
    /// The lowest latency since the load was last light.
    private var baseLatency: Instant.Span?
    /// The load has raised the latency by half since it was last light.
    private var hasQueued = false

    var smallLimit: Int { max(limit, Self.smallestForSmall) }
    var oldestSentAt: Instant? { batches.first?.sentAt }

    /// The last proposal that is admitted may exceed it.
    func free(backlog: PageFileBacklog) -> Load {
        switch backlog {
        case .normal: Load(small: smallLimit - inFlight.small, large: limit - inFlight.large)
        case .high: Load(small: smallLimit - inFlight.small)
        case .severe: Load(small: Self.trickle - inFlight.small)
        case .outpaced: Load()
        }
    }

    var bytesInFlight: Int { inFlight.small + inFlight.large }

    mutating func sent(_ load: Load, lastID: UInt64, now: Instant) {
        batches.append(Batch(load: load, lastID: lastID, sentAt: now))
        lastIDs.insert(lastID)
        inFlight.small += load.small
        inFlight.large += load.large
    }

    /// Earlier batches that were not applied by now are lost.
    mutating func applied(_ id: UInt64) {
        guard !batches.isEmpty, lastIDs.contains(id), let index = batches.firstIndex(where: { $0.lastID == id }) else { return }
        let batch = batches[index]
        finished = (batch.sentAt, (finished?.cost ?? 0) + batch.load.small + batch.load.large)
        release(count: index + 1)
    }

    /// Nobody reports a forwarded proposal that was dropped.
    mutating func forgetBatches(sentBy deadline: Instant) {
        release(count: batches.firstIndex { $0.sentAt > deadline } ?? batches.count)
    }

    private mutating func release(count: Int) {
        for batch in batches[..<count] {
            inFlight.small -= batch.load.small
            inFlight.large -= batch.load.large
            lastIDs.remove(batch.lastID)
        }
        batches.removeFirst(count)
    }

    /// Call it with a fresh reading of the clock, before and after applying. A batch that was applied in the turn that sent it is measured
    /// at the start of the next one.
    mutating func adapt(now: Instant, hasBacklog: Bool, longestLatency: Instant.Span) {
        guard let (sentAt, cost) = finished, sentAt < now else { return }
        finished = nil
        let latency = now - sentAt
        // It rises only under light load, and gradually: a batch may have been followed by a pause of any length.
        let mayRise = !hasBacklog && batches.isEmpty && cost <= Self.lightLoad
        let base = baseLatency.map { min(latency, Instant.Span(nanoseconds: (mayRise ? 2 : 1) * $0.nanoseconds)) } ?? latency
        baseLatency = base
        hasQueued = hasQueued && !mayRise || latency.nanoseconds > base.nanoseconds + base.nanoseconds / 2
        let accepted = min(max(Self.acceptedLatency, Instant.Span(nanoseconds: 2 * base.nanoseconds)), longestLatency)
        if latency > accepted {
            limit = max(limit - cost / 2, Self.smallest)
        } else if hasBacklog, !hasQueued, base >= Self.distantLatency {
            // Up to fourfold. Should the latency be a slow disk's after all, and grow with the bytes, it stays within twice the longest.
            let factor = min(4, Int(2 * longestLatency.nanoseconds / latency.nanoseconds))
            limit = min(limit + cost * (factor - 1), Self.largest)
        } else if hasBacklog {
            limit = min(limit + cost / 4, Self.largest)
        }
    }
}
