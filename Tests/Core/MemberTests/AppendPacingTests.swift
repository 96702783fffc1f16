import Host
import Raft
import Testing

@testable import Member

@Suite final class AppendPacingTests {
    private var pacing = AppendPacing()

    private func time(_ milliseconds: Int64) -> Instant { Instant(nanoseconds: 0) + .milliseconds(milliseconds) }

    private func sync(at end: Int64, taking duration: Int64 = 2) {
        pacing.synced(through: 10, duration: .milliseconds(duration), now: time(end))
    }

    private func holds(at now: Int64, bytes: Int = 100, commit: LogIndex = 9) -> Bool {
        pacing.holds(bytes: bytes, commit: commit, now: time(now))
    }

    @Test func entriesWaitUntilThePreviousBatchIsCommitted() {
        #expect(!holds(at: 0))
        sync(at: 10)
        #expect(holds(at: 11))
        #expect(!holds(at: 11, commit: 10))
    }

    @Test(arguments: [(2, 4), (800, 20)] as [(Int64, Int64)])
    func theWaitIsBounded(duration: Int64, wait: Int64) {
        sync(at: 1000, taking: duration)
        #expect(pacing.deadline == time(1000 + wait))
        #expect(holds(at: 999 + wait))
        #expect(!holds(at: 1000 + wait))
    }

    @Test func aFullBatchDoesNotWait() {
        sync(at: 10)
        #expect(!holds(at: 10, bytes: 64 << 10))
    }

    @Test func distantFollowersSuspendPacing() {
        for end: Int64 in [10, 20, 30] {
            sync(at: end)
            #expect(holds(at: end) && !holds(at: end + 4))
        }
        sync(at: 40)
        #expect(!holds(at: 40))
        sync(at: 300)
        #expect(holds(at: 300) && !holds(at: 304))
        sync(at: 310)
        #expect(!holds(at: 310), "one failed attempt suspends it again")
    }
}
