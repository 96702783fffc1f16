import Balancing
import Host

/// Finds the endpoints at which one event loop's calls wait for responses that should be prompt. It counts the calls in rounds, because a timer
/// for each call would cost too much.
public final class WaitingCalls {
    /// Stands for one call that waits.
    struct Ticket {
        fileprivate let endpoint: EndpointID
        fileprivate let round: Int
    }

    private struct Count {
        let endpoint: EndpointID
        /// The calls that began to wait in this round, and before it.
        var recent: Int = 0
        var earlier: Int = 0
        /// Consecutive rounds that some call has waited through.
        var lateRounds: Int64 = 0
        var hasTimeout: Bool = false
        var bulkTransfers: Int = 0
    }

    private static let roundLength: Instant.Span = .milliseconds(125)

    private weak var balancer: (any Balancer)?
    private var counts: [Count] = []
    private var round: Int = 0
    private var timer: (any LoopTimer)?

    public init(_ balancer: any Balancer) { self.balancer = balancer }

    func add(at id: EndpointID) -> Ticket {
        let ticket = Ticket(endpoint: id, round: round)
        let index: Int = index(of: id)
        counts[index].recent += 1
        if timer == nil { beginRound() }
        return ticket
    }

    func remove(_ ticket: Ticket) {
        let index: Int = index(of: ticket.endpoint)
        if ticket.round == round { counts[index].recent -= 1 } else { counts[index].earlier -= 1 }
    }

    /// A call has ended without a result. It may have had a deadline that is shorter than a round.
    func timedOut(at id: EndpointID) {
        let index: Int = index(of: id)
        counts[index].hasTimeout = true
        if timer == nil { beginRound() }
    }

    /// A large request or response may make calls late although their member is healthy.
    func beginBulkTransfer(at id: EndpointID) {
        let index: Int = index(of: id)
        counts[index].bulkTransfers += 1
        if timer == nil { beginRound() }
    }

    func endBulkTransfer(at id: EndpointID) {
        let index: Int = index(of: id)
        counts[index].bulkTransfers -= 1
    }

    private func index(of id: EndpointID) -> Int {
        if let index = counts.firstIndex(where: { $0.endpoint == id }) { return index }
        counts.append(Count(endpoint: id))
        return counts.count - 1
    }

    private func beginRound() {
        round += 1
        for index in counts.indices { counts[index].earlier += exchange(&counts[index].recent, with: 0) }
        timer = balancer?.after(Self.roundLength) { [weak self] in self?.endRound() }
    }

    private func endRound() {
        timer = nil
        var late: [(id: EndpointID, wait: Instant.Span?)] = []
        for index in counts.indices {
            counts[index].lateRounds = counts[index].earlier > 0 ? counts[index].lateRounds + 1 : 0
            if exchange(&counts[index].hasTimeout, with: false) {
                late.append((counts[index].endpoint, nil))
            } else if counts[index].earlier > 0 {
                let wait = Instant.Span(nanoseconds: counts[index].lateRounds * Self.roundLength.nanoseconds)
                late.append((counts[index].endpoint, wait))
            }
        }
        let busy: [EndpointID] = counts.filter { $0.bulkTransfers > 0 }.map(\.endpoint)
        counts.removeAll { $0.recent + $0.earlier + $0.bulkTransfers == 0 }
        if !counts.isEmpty { beginRound() }
        // Last, because the balancer may move calls at once.
        for id in busy { balancer?.sawBulkTransfer(id) }
        for (id, wait) in late { balancer?.callIsLate(id, by: wait) }
    }
}
