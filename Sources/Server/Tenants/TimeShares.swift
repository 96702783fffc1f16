import Host

/// Decides which job runs next on threads that tenants share: one of the tenant that has used the least time.
///
/// This is hierarchical start-time fair queueing (Goyal, 1996). Unlike a `FairQueue`, it learns a job's cost afterwards.
public struct TimeShares<Element> {
    /// Keys from the top of the tree to a leaf, such as a tenant and a connection. No path may be the beginning of another.
    public typealias Path = [Int]
    public typealias Entry = (ticket: UInt64, element: Element)

    /// Short jobs start before a thread is free, so that no thread waits for an event loop: up to so many nanoseconds and jobs
    /// for each thread.
    private static var lookahead: (time: Int64, jobs: Int) { (2_000_000, 4) }

    private let threads: Int
    private let looksAhead: Bool
    private let root = TimeShare()
    private var waiting: [UInt64: (element: Element, paths: [[TimeShare]])] = [:]
    private var running: [UInt64: (path: [TimeShare], estimate: Int64)] = [:]
    private var lastTicket: UInt64 = 0

    public init(threads: Int, looksAhead: Bool = false) { (self.threads, self.looksAhead) = (threads, looksAhead) }

    public var waitingCount: Int { waiting.count }

    /// The job waits on all of `paths`, and is charged to the first that has its turn. Returns its ticket.
    public mutating func add(_ element: Element, on paths: [Path]) -> UInt64 {
        lastTicket += 1
        var places: [[TimeShare]] = []
        for keys in paths {
            let path: [TimeShare] = keys.reduce(into: []) { $0.append(($0.last ?? root).child($1)) }
            path.last?.tickets.append(lastTicket)
            update(path, waiting: 1)
            places.append(path)
        }
        waiting[lastTicket] = (element, places)
        return lastTicket
    }

    /// The next job, if one may start now. Must be followed by ``finish(_:after:)``.
    public mutating func start() -> Entry? {
        guard let first = root.ready.last, mayStart(first) else { return nil }
        let path: [TimeShare] = Array(sequence(first: first, next: \.ready.last))
        guard let ticket = path.last?.tickets.first else { return nil }
        // Charged in advance, or one tenant would get all threads that become free before its first job ends.
        let estimate: Int64 = first.lastDuration ?? root.lastDuration ?? Self.lookahead.time
        update(path, running: 1, used: estimate)
        running[ticket] = (path, estimate)
        return remove(ticket).map { (ticket, $0) }
    }

    private func mayStart(_ share: TimeShare) -> Bool {
        guard running.count >= threads else { return true }
        guard looksAhead, running.count < threads * Self.lookahead.jobs else { return false }
        // A job that starts early delays the next step of each running one, whose tenant may deserve the thread more.
        return running.values.reduce(0) { $0 + $1.estimate } < Int64(threads) * Self.lookahead.time
            && running.values.allSatisfy { share.used &- $0.path[0].used < Self.lookahead.time }
    }

    /// - Parameter duration: nil if the job was dropped.
    public mutating func finish(_ ticket: UInt64, after duration: Instant.Span?) {
        guard let (path, estimate) = running.removeValue(forKey: ticket) else { return }
        if let duration { (root.lastDuration, path[0].lastDuration) = (duration.nanoseconds, duration.nanoseconds) }
        update(path, running: -1, used: (duration?.nanoseconds ?? 0) - estimate)
    }

    /// Returns nil if the job is no longer waiting.
    public mutating func remove(_ ticket: UInt64) -> Element? {
        guard let job = waiting.removeValue(forKey: ticket) else { return nil }
        // Gives back the capacity that a burst left.
        if waiting.isEmpty, waiting.capacity > 1_024 { waiting = [:] }
        for path in job.paths {
            guard let leaf = path.last else { continue }
            if leaf.tickets.first == ticket {
                leaf.tickets.removeFirst()
            } else if let position = leaf.tickets.firstIndex(of: ticket) {
                leaf.tickets.remove(at: position)
            }
            update(path, waiting: -1)
        }
        return job.element
    }

    /// Removes the newest job of the largest backlog.
    public mutating func evict() -> Entry? {
        func backlog(_ ticket: UInt64) -> Int { waiting[ticket]?.paths.joined().reduce(0) { $0 + $1.waiting } ?? 0 }
        let candidates: [UInt64] = root.ready.compactMap { top in
            Array(sequence(first: top) { $0.ready.max { $0.waiting < $1.waiting } }).last?.tickets.last
        }
        guard let ticket = candidates.max(by: { backlog($0) < backlog($1) }) else { return nil }
        return remove(ticket).map { (ticket, $0) }
    }

    private func update(_ path: [TimeShare], waiting: Int = 0, running: Int = 0, used: Int64 = 0) {
        var parent: TimeShare = root
        for share in path {
            parent.update(share, waiting: waiting, running: running, used: used)
            parent = share
        }
    }
}
