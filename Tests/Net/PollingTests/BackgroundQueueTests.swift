import NIOCore
import Polling
import Testing

@Suite struct BackgroundQueueTests {
    /// Each piece of work takes a millisecond, and so does each pass of the loop without one.
    private func workDone(inMilliseconds count: UInt64, isIdle: Bool) -> [Int] {
        var queue = BackgroundQueue<Int>()
        for number in 0..<1_000 { queue.append(number) }
        return (0..<count).compactMap { millisecond in
            let now = NIODeadline.uptimeNanoseconds(millisecond * 1_000_000)
            let work = queue.take(isIdle: isIdle, now: now)
            if work != nil { queue.ran(from: now, to: now + .milliseconds(1)) }
            return work
        }
    }

    @Test func workGetsAllIdleTimeAndAQuarterOfBusyTime() {
        #expect([true, false].map { workDone(inMilliseconds: 100, isIdle: $0).count } == [100, 25])
    }

    @Test func neitherEndOfALongQueueStarves() { #expect(workDone(inMilliseconds: 4, isIdle: true) == [0, 999, 1, 998]) }
}
