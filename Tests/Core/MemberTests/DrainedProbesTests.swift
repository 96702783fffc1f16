import Host
import Raft
import Testing

@testable import Member

@Suite struct DrainedProbesTests {
    /// TCP's backoff stalls one follower's stream for seconds, while the other one commits each batch at once.
    @Test func roundsWithoutAProbeDoNotEndTheCheckEarly() {
        let start = Instant(nanoseconds: 0)
        var contact = FollowerContact()
        contact.lacksEntries = true
        let stalled = LinkReview.Follower(id: 3, contact: contact, link: LinkTimes(), report: FollowerReport())
        var probes = DrainedProbes(slow: [2, 3], roundTrip: .milliseconds(200), now: start)
        for milliseconds: Int64 in 0..<6_000 {
            _ = probes.advance([stalled], isCommitted: true, now: start + .milliseconds(milliseconds))
        }
        #expect(probes.verdict(start + .seconds(6)) == nil)
        #expect(probes.verdict(start + .seconds(10)) == .load)
    }
}
