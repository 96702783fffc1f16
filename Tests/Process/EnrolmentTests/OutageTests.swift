import Enrolment
import Testing

struct OutageTests {
    private static let day: Int64 = 86_400

    /// The days, of 0 to 200, on which a certificate may have expired, after a member has run on the given days.
    private func excused(_ days: Int64...) -> [Int64] {
        var record = OutageRecord(runsUntil: days[0] * Self.day)
        for day in days { record.advance(to: day * Self.day, seconds: Self.day) }
        let now: Int64 = days[days.count - 1] * Self.day
        return (0...200).filter { day in record.outages.contains { $0.excuses(expiry: day * Self.day, now: now) } }
    }

    @Test func anOutageCountsForAWeek() {
        #expect(excused(10, 11, 12).isEmpty)
        #expect(excused(10, 100) == Array(11...100))
        #expect(excused(10, 100, 101, 102, 103, 104, 105, 106, 107) == Array(11...100))
        #expect(excused(10, 100, 101, 102, 103, 104, 105, 106, 107, 108).isEmpty)
        #expect(excused(10, 100, 200) == Array(101...200))
    }

    @Test func aWrongClockLeavesNoOutageBehind() {
        #expect(excused(100, 0, 1, 101).isEmpty)
        #expect(excused(10, 190, 11, 12).isEmpty)
        #expect(excused(10, 190, 11, 100) == Array(12...100))
    }

    @Test func outagesCountAgainTwoDaysAfterAFastClockWasCorrected() {
        #expect(excused(5_000, 10, 11, 12, 100) == Array(13...100))
        #expect(excused(5_000, 10, 11, 100).isEmpty)
    }

    @Test func theClusterWasDownOnlyIfNoQuorumMayHaveRun() {
        func wasDown(_ voters: String) -> Bool {
            Outage.stoppedCluster(voters.map { $0 == "d" ? [Outage(start: 0, end: 100)] : [] }, expiry: 50, now: 100)
        }
        #expect(["d", "du", "ddu", "dduu", "ddduu"].allSatisfy(wasDown))
        #expect(!["", "u", "duu", "duuu", "dduuu"].contains(where: wasDown))
    }
}
