import Host
import Raft

/// Requests that wait for their entry to be applied, by request id, with the time by which they are answered anyway.
struct WaitingRequests {
    struct Request {
        let reply: ReplyAddress
        let afterCompaction: Bool
        /// nil while it is queued, and if this member appended it as leader.
        var forwarding: Forwarding?
        var timing: Timing?
    }

    struct Timing {
        /// See ``ProposalOrigin/timedAfter``.
        let reportedAfter: Instant
        let proposed: Instant
        /// The member's total at that time.
        let synced: Instant.Span
    }

    struct Forwarding {
        let leader: MemberID
        let term: Term
        let origin: ProposalOrigin
    }

    /// A leader that has gone down with forwarded requests, and when they fail at the latest.
    struct LostLeader {
        let id: MemberID
        let term: Term
        let deadline: Instant
    }

    var lostLeader: LostLeader?

    private var requests: [UInt64: Request] = [:]
    /// In order of deadline, as every request waits equally long; ids already answered stay until their time comes.
    private var deadlines: [(at: Instant, id: UInt64)] = []
    private var firstDeadline = 0

    var count: Int { requests.count }

    var nextDeadline: Instant? {
        guard firstDeadline < deadlines.count else { return nil }
        let timeout = deadlines[firstDeadline].at
        return min(timeout, lostLeader?.deadline ?? timeout)
    }

    mutating func add(_ id: UInt64, _ request: Request, deadline: Instant) {
        requests[id] = request
        deadlines.append((deadline, id))
    }

    func contains(_ id: UInt64) -> Bool { requests[id] != nil }

    mutating func take(_ id: UInt64) -> Request? { requests.removeValue(forKey: id) }

    func forwarding(of id: UInt64) -> Forwarding? { requests[id]?.forwarding }
    mutating func setForwarding(of id: UInt64, _ forwarding: Forwarding?) { requests[id]?.forwarding = forwarding }

    mutating func setTiming(of id: UInt64, _ timing: Timing) { requests[id]?.timing = timing }

    /// In order of arrival.
    func forwarded(to leader: MemberID) -> [(id: UInt64, term: Term)] {
        deadlines[firstDeadline...].compactMap { _, id in
            guard let forwarding = requests[id]?.forwarding, forwarding.leader == leader else { return nil }
            return (id, forwarding.term)
        }
    }

    mutating func expire(_ now: Instant, _ body: (_ id: UInt64, ReplyAddress, _ deadline: Instant) -> Void) {
        while firstDeadline < deadlines.count, deadlines[firstDeadline].at <= now || requests[deadlines[firstDeadline].id] == nil
        {
            let (deadline, id) = deadlines[firstDeadline]
            if let late = requests.removeValue(forKey: id) { body(id, late.reply, deadline) }
            firstDeadline += 1
        }
        if firstDeadline > 4096, firstDeadline * 2 > deadlines.count {
            deadlines.removeFirst(firstDeadline)
            firstDeadline = 0
        }
    }
}
