import GRPC
import Host
import NIOCore
import Synchronization
import Tenants

/// Runs expensive work for calls, only so much at a time, and divides the time between tenants. Work whose call has ended is dropped.
/// Confined to one event loop.
final class FairLimiter {
    /// Must call its argument once, on the loop, when the work is over, with the time that it has used.
    typealias Work = (_ done: @escaping (Instant.Span) -> Void) -> Void
    private typealias Entry = TimeShares<NIOLoopBound<FairLimiter>>.Entry

    private struct Job {
        let stream: GRPCStream
        let reservation: Reservation?
        let work: Work
    }

    private let threads: SharedThreads
    private let eventLoop: any EventLoop
    private var isStarting = false
    private var waiting: [UInt64: Job] = [:]
    /// Ended calls are removed when the queue has grown to this length.
    private var purgeCount = 64

    init(_ threads: SharedThreads, on eventLoop: any EventLoop) { (self.threads, self.eventLoop) = (threads, eventLoop) }

    /// For work that counts with all the time until it is done.
    func run(for stream: GRPCStream, _ work: @escaping (_ done: @escaping () -> Void) -> Void) {
        run(for: stream, holding: 0) { [eventLoop] done in
            let began: NIODeadline = eventLoop.now
            work { done(Instant.Span(nanoseconds: (eventLoop.now - began).nanoseconds)) }
        }
    }

    /// - Parameters:
    ///   - paths: where it waits, if not as the call's tenant.
    ///   - bytes: what `work` holds while it waits.
    func run(for stream: GRPCStream, on paths: [[Int]]? = nil, holding bytes: Int, _ work: @escaping Work) {
        let reservation = bytes == 0 ? nil : Reservation(bytes, for: "waiting requests", stream)
        guard stream.isOpen else { return }
        if waiting.count >= purgeCount { purge() }
        let paths: [[Int]] = paths ?? [[stream.tenantKey, stream.connectionKey]]
        let owner = NIOLoopBound(self, eventLoop: eventLoop)
        let (ticket, evicted): (UInt64, Entry?) = threads.shares.withLock { [capacity = threads.capacity] in
            ($0.add(owner, on: paths), $0.waitingCount > capacity ? $0.evict() : nil)
        }
        waiting[ticket] = Job(stream: stream, reservation: reservation, work: work)
        if let evicted { onLoop(of: evicted) { $0.take($1)?.stream.refuse(.tooManyRequests) } }
        startJobs()
    }

    /// Runs `body`, on any thread, and also returns how long that took.
    static func timed<Value>(_ body: () -> Value) -> (value: Value, duration: Instant.Span) {
        let began: NIODeadline = .now()
        return (body(), Instant.Span(nanoseconds: (NIODeadline.now() - began).nanoseconds))
    }

    private func purge() {
        for ticket in waiting.filter({ !$0.value.stream.isOpen }).keys.sorted() {
            waiting[ticket] = nil
            threads.shares.withLock { _ = $0.remove(ticket) }
        }
        purgeCount = 2 * waiting.count + 64
    }

    private func take(_ ticket: UInt64) -> Job? {
        defer { if waiting.isEmpty, purgeCount > 64 { (waiting, purgeCount) = ([:], 64) } }
        return waiting.removeValue(forKey: ticket)
    }

    private func onLoop(of entry: Entry, _ body: @escaping @Sendable (FairLimiter, UInt64) -> Void) {
        if entry.element.eventLoop === eventLoop { return body(entry.element.value, entry.ticket) }
        entry.element.eventLoop.execute { body(entry.element.value, entry.ticket) }
    }

    private func startJobs() {
        // Work that is done at once must not recurse through the whole queue.
        guard !exchange(&isStarting, with: true) else { return }
        defer { isStarting = false }
        while let entry = threads.shares.withLock({ $0.start() }) { onLoop(of: entry) { $0.start($1) } }
    }

    private func start(_ ticket: UInt64) {
        guard let job = take(ticket), job.stream.isOpen else { return finish(ticket, after: nil) }
        job.work { [self] in finish(ticket, after: $0) }
    }

    private func finish(_ ticket: UInt64, after duration: Instant.Span?) {
        threads.shares.withLock { $0.finish(ticket, after: duration) }
        startJobs()
    }
}
