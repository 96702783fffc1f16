import Host
import Raft

/// Requests that wait for their entry to be applied, by request id, with the time by which they are answered anyway.
struct WaitingRequests: ~Copyable {
    struct Request {
        let reply: ReplyAddress
        let afterCompaction: Bool
        /// nil while it is queued, and at an only voter.
        var attempt: Attempt?
        var timing: Timing?
    }

    struct Timing {
        /// See ``ProposalOrigin/timedAfter``.
        let reportedAfter: Instant
        let proposed: Instant
        /// The member's total at that time.
        let synced: Instant.Span
    }

    /// A proposal that Raft has appended or forwarded.
    struct Attempt {
        /// This member's own ID if it appended the entry.
        let leader: MemberID
        let fence: ProposalFence
        var isFenced: Bool = false
        var origin = ProposalOrigin()
        /// Kept as long as the proposal's loss could be proved.
        var payload: [UInt8]?
        /// Its loss is proved, and its event loop has yet to report whether the client still waits.
        var isLost: Bool = false
    }

    /// A leader that has gone down with forwarded requests, and when they fail at the latest.
    struct LostLeader {
        let id: MemberID
        let term: Term
        let deadline: Instant
    }

    var lostLeader: LostLeader?
    var doubtful = DoubtfulProposals()
    /// The last ``FenceSupport/interruptedAt`` that this member has acted on.
    var handledInterruption: Instant?
    private var settledFence = ProposalFence(term: 0)

    /// Requests are large, so they stay out of the hash table, which would scatter them and move them on each removal.
    private var requests: [Request?] = []
    private var places: [UInt64: Int] = [:]
    private var freePlaces: [Int] = []
    /// In order of deadline, as every request waits equally long; ids already answered stay until their time comes.
    private var deadlines: [(at: Instant, id: UInt64)] = []
    private var firstDeadline = 0

    var count: Int { places.count }

    var nextDeadline: Instant? {
        guard firstDeadline < deadlines.count else { return nil }
        let timeout = deadlines[firstDeadline].at
        return min(timeout, lostLeader?.deadline ?? timeout)
    }

    mutating func add(_ id: UInt64, _ request: Request, deadline: Instant) {
        if freePlaces.isEmpty {
            freePlaces.append(requests.count)
            requests.append(nil)
        }
        let place: Int = freePlaces.removeLast()
        requests[place] = request
        if let replaced = places.updateValue(place, forKey: id) { _ = vacate(replaced) }
        deadlines.append((deadline, id))
    }

    func contains(_ id: UInt64) -> Bool { places[id] != nil }

    mutating func take(_ id: UInt64) -> Request? {
        guard let place = places.removeValue(forKey: id) else { return nil }
        return vacate(place)
    }

    private mutating func vacate(_ place: Int) -> Request? {
        freePlaces.append(place)
        return requests[place].take()
    }

    func attempt(of id: UInt64) -> Attempt? { places[id].flatMap { requests[$0]?.attempt } }

    mutating func proposed(_ id: UInt64, _ attempt: consuming Attempt?, timing: Timing? = nil) {
        guard let place = places[id] else { return }
        requests[place]?.attempt = attempt
        requests[place]?.timing = timing
    }

    /// The request is about to be queued again.
    mutating func forgetAttempt(of id: UInt64) {
        if let place = places[id] { requests[place]?.attempt = nil }
    }

    /// Its entry was applied, but its answer is outstanding.
    mutating func forbidResend(of id: UInt64) {
        if let place = places[id] { requests[place]?.attempt?.payload = nil }
    }

    /// This member has skipped entries, so it cannot know which of its proposals they held.
    mutating func forbidResends() {
        for place in places.values where requests[place]?.attempt?.isLost == false { requests[place]?.attempt?.payload = nil }
    }

    /// Returns the requests that are lost now, in order of arrival.
    mutating func markLost(below settled: ProposalFence) -> [(id: UInt64, reply: ReplyAddress)] {
        guard settled > settledFence else { return [] }
        settledFence = settled
        var lost: [(id: UInt64, reply: ReplyAddress)] = []
        for (_, id) in deadlines[firstDeadline...] {
            guard let place = places[id], let request = requests[place], let attempt = request.attempt, attempt.payload != nil,
                !attempt.isLost, attempt.fence < settled
            else { continue }
            requests[place]?.attempt?.isLost = true
            lost.append((id, request.reply))
        }
        return lost
    }

    /// The requests that stay in doubt if `leader` fails, in order of arrival.
    func unfenced(at leader: MemberID) -> [(id: UInt64, term: Term)] {
        deadlines[firstDeadline...].compactMap { _, id in
            guard let attempt = self.attempt(of: id), attempt.leader == leader, attempt.payload == nil else { return nil }
            return (id, attempt.fence.term)
        }
    }

    mutating func expire(_ now: Instant, _ body: (_ id: UInt64, Request, _ deadline: Instant) -> Void) {
        while firstDeadline < deadlines.count, deadlines[firstDeadline].at <= now || !contains(deadlines[firstDeadline].id) {
            let (deadline, id) = deadlines[firstDeadline]
            if let late = take(id) { body(id, late, deadline) }
            firstDeadline += 1
        }
        if firstDeadline > 4096, firstDeadline * 2 > deadlines.count {
            deadlines.removeFirst(firstDeadline)
            firstDeadline = 0
        }
    }
}
