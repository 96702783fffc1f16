import GRPC
import Host
import NIOCore
import Polling

/// Divides an event loop's time between the tenants whose ranges it reads itself. Each such read is short, but thousands can arrive together.
final class InlineReads {
    /// After so many nanoseconds of reads, the loop serves its sockets.
    private static let slice: Int64 = 2_000_000
    /// The next slice is requested this early, so that reads pay for the queue only if one round of the loop uses up a slice.
    private static let renewal: Int64 = slice / 8

    private let eventLoop: any EventLoop
    private let limiter: FairLimiter
    private var used: Int64 = 0
    private var paused: NIODeadline = .distantPast
    /// The read that has its turn, and waits for the next slice.
    private var next: (() -> Void)?

    init(on eventLoop: any EventLoop) {
        self.eventLoop = eventLoop
        limiter = FairLimiter(SharedThreads(count: 1), on: eventLoop)
    }

    /// Runs `body` at once if the slice has time left, and otherwise in its tenant's turn, unless the call ends first.
    func run(for stream: GRPCStream, _ member: LoopMember, _ body: @escaping () -> Void) {
        guard used >= Self.slice else { return charge(FairLimiter.timed(body).duration, member) }
        _ = try? member.caller(of: stream)
        limiter.run(for: stream, holding: stream.summary.receivedBytes) { [self] done in
            func read() {
                member.leaveOldState()
                let duration: Instant.Span = FairLimiter.timed { if stream.isOpen { body() } }.duration
                charge(duration, member)
                done(duration)
            }
            if used < Self.slice { read() } else { next = read }
        }
    }

    private func charge(_ duration: Instant.Span, _ member: LoopMember) {
        let before: Int64 = exchange(&used, with: used + duration.nanoseconds)
        if before < Self.slice, used >= Self.slice { paused = .now() }
        guard before < Self.renewal, used >= Self.renewal else { return }
        eventLoop.afterSockets { [self] in
            // On a busy loop, the waiting reads get as much time as the sockets have had.
            used = -min((NIODeadline.now() - paused).nanoseconds, 10 * Self.slice)
            next.take()?()
            used = max(0, used)
            member.endBurst()
        }
    }
}
