import Testing

@testable import Daemon

@Suite struct DiskReserveTests {
    @Test func theDatabaseMayGrowToItsQuotaUnlessThatIsBeyondTheDisk() {
        #expect(DiskReserve.databaseGrowth(size: 1, quota: 8, capacity: 100) == 7)
        #expect(DiskReserve.databaseGrowth(size: 9, quota: 8, capacity: 100) == 0)
        #expect(DiskReserve.databaseGrowth(size: 1, quota: nil, capacity: 100) == 25)
        #expect(DiskReserve.databaseGrowth(size: 30, quota: 500, capacity: 100) == 30)
    }

    @Test func aLogAtItsFullSizeStillNeedsASegment() {
        #expect([0, 1 << 40].map { DiskReserve.logGrowth(size: $0, keptSegments: 5) / 1_000_000 } == [704, 64])
        #expect(DiskReserve.logGrowth(size: 0, keptSegments: .max) > 1 << 40)
    }
}
