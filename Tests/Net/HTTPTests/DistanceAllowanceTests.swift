import NIOCore
import NIOEmbedded
import Testing

@testable import HTTP

@Suite struct DistanceAllowanceTests {
    @Test func onlyADistantServerGainsTime() {
        #expect(DistanceAllowance.after(handshake: .milliseconds(99)) == .zero)
        #expect(DistanceAllowance.after(handshake: .milliseconds(600)) == .milliseconds(2_400))
        #expect(DistanceAllowance.after(handshake: .seconds(30)) == .seconds(4))
    }

    @Test func aTimeoutIsExtendedOnceByWhatIsKnownWhenItIsDue() {
        let loop = EmbeddedEventLoop()
        var allowance: Duration = .zero
        var calls: Int = 0
        _ = DelayedCall(loop, .seconds(1), extendedBy: { allowance }, { calls += 1 })
        allowance = .seconds(2)
        loop.advanceTime(by: .milliseconds(2_999))
        #expect(calls == 0)
        loop.advanceTime(by: .milliseconds(1))
        #expect(calls == 1)
    }

    @Test func withoutAnAllowanceATimeoutIsPunctual() {
        let loop = EmbeddedEventLoop()
        var calls: Int = 0
        _ = DelayedCall(loop, .seconds(1), extendedBy: { .zero }, { calls += 1 })
        loop.advanceTime(by: .seconds(1))
        #expect(calls == 1)
    }

    @Test func anExtendedTimeoutCanBeCancelled() {
        let loop = EmbeddedEventLoop()
        var calls: Int = 0
        let timeout = DelayedCall(loop, .seconds(1), extendedBy: { .seconds(2) }, { calls += 1 })
        loop.advanceTime(by: .seconds(2))
        timeout.cancel()
        loop.advanceTime(by: .seconds(2))
        #expect(calls == 0)
    }
}
