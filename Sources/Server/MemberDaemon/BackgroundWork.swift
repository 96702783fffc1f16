import Glibc
import Host
import LinuxHost
import MVCC
import Member
import NIOCore
import PageStore

/// Measures steps of background work, and carries out the pauses of the ``BackgroundBudget``.
extension MemberThread {
    /// The most that one step of a hash reads. The pool also prepares WAL segments.
    private static let hashStepBytes: Int = 4 << 20
    /// These keep a scrub below 5 MiB/s, because nothing waits for it.
    private static let scrubStepOperations: Int = 8
    private static let scrubStepPause: Instant.Span = .milliseconds(50)

    func yielding<Value>(_ step: () throws -> Value) rethrows -> Value {
        let (value, pause): (Value, Instant.Span) = try charge(.awaited) { (try step(), 0) }
        if pause > .seconds(0) { usleep(UInt32(min(pause, .milliseconds(500)).nanoseconds / 1_000)) }
        return value
    }

    func hash<Hashing: IncrementalHash>(
        _ priority: BackgroundBudget.Priority, on eventLoop: any EventLoop, _ start: @escaping @Sendable () throws -> Hashing
    ) -> EventLoopFuture<Hashing.Hashes> {
        let promise: EventLoopPromise<Hashing.Hashes> = eventLoop.makePromise()
        promise.futureResult.whenFailure { [self] in if case StoreError.corrupt(let reason) = $0 { fail(reason) } }
        continueHash(priority, promise, start)
        return promise.futureResult
    }

    private func continueHash<Hashing: IncrementalHash>(
        _ priority: BackgroundBudget.Priority, _ promise: EventLoopPromise<Hashing.Hashes>,
        _ state: @escaping @Sendable () throws -> Hashing
    ) {
        let eventLoop: any EventLoop = promise.futureResult.eventLoop
        let operations: Int? = priority == .deferrable ? backgroundBudget.operationsPerStep(now: SystemClock.now()) : nil
        // In a scattered file, each page takes an operation.
        let bytes: Int = min(Self.hashStepBytes, operations.map { $0 << 12 } ?? .max)
        background(on: eventLoop) { [self] in
            var hashing: Hashing = try state()
            let (hashes, pause): (Hashing.Hashes?, Instant.Span) = try charge(priority) {
                (try hashing.step(bytes: bytes), hashing.lastDiskOperations)
            }
            return (hashing, hashes, pause)
        }.map { [self] (hashing: Hashing, hashes: Hashing.Hashes?, pause: Instant.Span) in
            if let hashes { return promise.succeed(hashes) }
            eventLoop.scheduleTask(in: .nanoseconds(pause.nanoseconds)) { self.continueHash(priority, promise) { hashing } }
                .futureResult.cascadeFailure(to: promise)
        }.cascadeFailure(to: promise)
    }

    func continueScrub(_ scrub: Scrub, on eventLoop: any EventLoop) {
        let operations: Int = min(backgroundBudget.operationsPerStep(now: SystemClock.now()) ?? .max, Self.scrubStepOperations)
        background(on: eventLoop) { [self] in
            var next: Scrub = scrub
            let (isOver, pause): (Bool, Instant.Span) = charge(.deferrable) {
                (next.step(published.view, bytes: max(1, operations) * DiskOperations.bytesEach), operations)
            }
            return (next, isOver, pause)
        }.whenSuccess { [self] (next: Scrub, isOver: Bool, pause: Instant.Span) in
            if isOver { return inbox.add { $0.reports.append(.scrubbed(next)) } }
            eventLoop.scheduleTask(in: .nanoseconds(max(pause, Self.scrubStepPause).nanoseconds)) {
                self.continueScrub(next, on: eventLoop)
            }
        }
    }

    private func charge<Value>(_ priority: BackgroundBudget.Priority, _ step: () throws -> (Value, diskOperations: Int)) rethrows
        -> (Value, pause: Instant.Span)
    {
        let (began, cpuBefore): (Instant, Instant) = (SystemClock.now(), SystemClock.threadCPUTime())
        let (value, operations): (Value, Int) = try step()
        let now: Instant = SystemClock.now()
        let cost: BackgroundBudget.Cost = BackgroundBudget.Cost(
            diskOperations: operations, cpuTime: SystemClock.threadCPUTime() - cpuBefore, duration: now - began)
        return (value, backgroundBudget.charge(cost, priority, now: now))
    }
}
