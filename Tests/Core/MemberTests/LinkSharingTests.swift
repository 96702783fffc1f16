import Host
import Raft
import Testing

@testable import Member

@Suite final class LinkSharingTests {
    private var sharing = LinkSharing()

    private func time(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(100_000 + milliseconds) }

    private func follower(_ id: MemberID, lag: Int64, silence: Int64 = 0, backlog: Int = 1 << 20, distance: Int64 = 1)
        -> LinkReview.Follower
    {
        var contact = FollowerContact(respondedAt: time(-silence), caughtUpAt: time(-lag))
        contact.unacknowledgedBytes = backlog
        var link = LinkTimes()
        link.recordRoutineProbe(.milliseconds(distance))
        return LinkReview.Follower(id: id, contact: contact, link: link, report: FollowerReport())
    }

    /// Two batches, which end at entries 10 and 20, are then in flight.
    private func send(beside other: LinkReview.Follower, quorumDistance: Int64 = 1, syncTakes: Int64 = 1) {
        sharing = LinkSharing()
        sharing.review([follower(2, lag: 0, distance: quorumDistance), other], now: time(0))
        for index: LogIndex in [10, 20] { sharing.synced(through: index, duration: .milliseconds(syncTakes), now: time(0)) }
    }

    private func holds(at now: Int64, commit: LogIndex = 0) -> Bool { sharing.holdsEntries(commit: commit, now: time(now)) }

    @Test func aSlowBatchHoldsEntriesUntilTheQuorumHasAllEarlierOnes() {
        send(beside: follower(3, lag: 600))
        #expect(!holds(at: 19))
        #expect(holds(at: 20))
        #expect(holds(at: 100, commit: 10))
        #expect(!holds(at: 200, commit: 20))
    }

    @Test func aQuickBatchHoldsNothing() {
        send(beside: follower(3, lag: 600))
        #expect(!holds(at: 5, commit: 10))
        #expect(!holds(at: 100, commit: 10))
    }

    @Test func distanceAndSyncsDoNotMakeABatchSlow() {
        send(beside: follower(3, lag: 2000, distance: 100), quorumDistance: 50, syncTakes: 25)
        #expect(!holds(at: 299))
        #expect(holds(at: 300))
    }

    @Test func onlyAFollowerThatWaitsForBandwidthCounts() {
        let others = [
            follower(3, lag: 400), follower(3, lag: 1200, distance: 600), follower(3, lag: 9000, backlog: 1000),
            follower(3, lag: 9000, silence: 6000),
        ]
        for other in others {
            send(beside: other)
            #expect(!holds(at: 1000))
        }
    }

    @Test func entriesAreReleasedWhenTheFollowerHasCaughtUp() {
        send(beside: follower(3, lag: 600))
        #expect(holds(at: 20))
        sharing.review([follower(2, lag: 0), follower(3, lag: 0)], now: time(30))
        #expect(!holds(at: 30))
    }
}
