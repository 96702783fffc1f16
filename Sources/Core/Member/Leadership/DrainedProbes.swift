import Host
import Raft

/// Probes a leader's links at moments when no entry is on them, to see whether they are slow without that load.
///
/// The leader sends one batch of entries for each round trip, and probes ahead of it. It holds entries while earlier ones are uncommitted,
/// and then only briefly, so writes keep completing.
struct DrainedProbes {
    enum Verdict { case slowLink, load }

    private enum Phase {
        /// Once a quorum has all entries, the other followers get until the deadline.
        case draining(deadline: Instant?)
        case probing(until: Instant)
        case sending
    }

    private struct Tally {
        var countedUntil: Instant
        var probes: Int = 0
        var late: Int = 0
    }

    private static let requiredLateProbes: Int = 3
    private static let mostProbes: Int = 12
    /// The check ends after so many slow round trips. Rounds are no measure: while one follower waits for a retransmission, dozens pass
    /// without a probe.
    private static let mostRoundTrips: Int64 = 48

    /// For each link that was slow under load.
    private var tallies: [MemberID: Tally]
    private let patience: Instant.Span
    private let end: Instant
    private var phase: Phase = .draining(deadline: nil)

    /// - Parameter roundTrip: of the `slow` links under load.
    init(slow: [MemberID], roundTrip: Instant.Span, now: Instant) {
        tallies = Dictionary(slow.map { ($0, Tally(countedUntil: now)) }) { first, _ in first }
        patience = Instant.Span(nanoseconds: roundTrip.nanoseconds / 4)
        end = now + Instant.Span(nanoseconds: Self.mostRoundTrips * roundTrip.nanoseconds)
    }

    func verdict(_ now: Instant) -> Verdict? {
        let undecided: [Tally] = tallies.values.filter { $0.late < Self.requiredLateProbes }
        if undecided.isEmpty { return .slowLink }
        return now >= end || undecided.contains { $0.probes >= Self.mostProbes } ? .load : nil
    }

    var holdsEntries: Bool { if case .sending = phase { false } else { true } }

    var nextWake: Instant? {
        switch phase {
        case .draining(let deadline): deadline
        case .probing(let until): until
        case .sending: nil
        }
    }

    /// To be called once in each turn. Returns whether to probe now.
    ///
    /// - Parameter followers: those that respond.
    mutating func advance(_ followers: [LinkReview.Follower], isCommitted: Bool, now: Instant) -> Bool {
        for follower in followers { count(follower) }
        switch phase {
        case .sending: phase = .draining(deadline: nil)
        case .probing(let until): if now >= until { phase = .sending }
        case .draining(let deadline):
            guard isCommitted else { break }
            if followers.allSatisfy({ !$0.contact.lacksEntries }) {
                phase = .probing(until: now + LinkTimes.seriesWindow)
                return true
            }
            if let deadline, now >= deadline { phase = .sending } else { phase = .draining(deadline: deadline ?? now + patience) }
        }
        return false
    }

    /// Only a series that began during this check has found its link empty.
    private mutating func count(_ follower: LinkReview.Follower) {
        guard var tally = tallies[follower.id], let series = follower.link.lastSeries, series.began > tally.countedUntil else {
            return
        }
        tally.probes += 1
        if SurveyTimes.lateProbe(follower.link, after: tally.countedUntil) != nil { tally.late += 1 }
        tally.countedUntil = series.began
        tallies[follower.id] = tally
    }
}
