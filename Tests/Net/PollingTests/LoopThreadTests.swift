import Dispatch
import Glibc
import Host
import NIOCore
import Synchronization
import Testing

@testable import Polling

/// Loops that several threads serve.
@Suite struct LoopThreadTests {
    private final class Job: Errand {
        let body: @Sendable () -> Void
        init(_ body: @escaping @Sendable () -> Void) { self.body = body }
        func runErrand() { body() }
    }

    @Test func theLoopServesOnWhileAnErrandHangs() throws {
        let loop = PollingEventLoop(name: "test", errandStack: 1 << 20)
        let (began, disk) = (loop.makePromise(of: (UInt, Bool).self), DispatchSemaphore(value: 0))
        defer { disk.signal() }
        let job = Job {
            began.succeed((UInt(pthread_self()), loop.inEventLoop))
            disk.wait()
        }
        let offering = try loop.submit { Errands.offer(job, .waitingForDisk) ? UInt(pthread_self()) : 0 }.wait()
        #expect(try began.futureResult.wait() == (offering, false))
        #expect(try loop.scheduleTask(in: .milliseconds(1)) { UInt(pthread_self()) }.futureResult.wait() != offering)
        #expect(try !loop.submit { Errands.offer(Job {}, .brief) }.wait(), "the last thread stays")
        try loop.syncShutdownGracefully()
    }

    /// Each timer wakes the thread while a visitor is inside.
    @Test func aThreadWithoutItsSpareNeverRests() throws {
        let loop = PollingEventLoop(name: "test", errandStack: 1 << 20)
        for _ in 0..<20 * LoopDoor.mostCollisions {
            let fired = DispatchSemaphore(value: 0)
            loop.executeWithoutWaking { _ = loop.scheduleTask(in: .milliseconds(2)) { _ = fired.signal() } }
            usleep(500)
            loop.executeWithoutWaking { usleep(3_000) }
            try #require(fired.wait(timeout: .now() + 30) == .success)
        }
        try loop.syncShutdownGracefully()
    }

    @Test func anOnlyThreadTakesNoErrands() throws {
        let loop = PollingEventLoop(name: "test")
        defer { try? loop.syncShutdownGracefully() }
        #expect(try !loop.submit { Errands.offer(Job {}, .brief) }.wait())
        #expect(!Errands.offer(Job {}, .brief))
    }

    @Test func nothingBriefWaitsBehindTheDiskAndErrandsComeToAnEnd() {
        let errands = Errands { true }
        errands.areWelcome = true
        let order = Mutex<[String]>([])
        @Sendable func again() { if Errands.offer(Job(again), .waitingForDisk) { order.withLock { $0.append("disk") } } }
        errands.accept {
            let first = Job(again)
            #expect(Errands.offer(first, .waitingForDisk) && Errands.offer(first, .waitingForDisk))
            #expect(!Errands.offer(Job {}, .waitingForDisk))
            #expect(Errands.offer(Job { order.withLock { $0.append("brief") } }, .brief))
            errands.run()
        }
        #expect(order.withLock { $0 } == ["brief", "disk", "disk", "disk", "disk"])
    }

    @Test func visitorsAndErrandsLoseNoTaskAndKeepTheOrder() throws {
        let loop = PollingEventLoop(name: "test", errandStack: 1 << 20)
        defer { try? loop.syncShutdownGracefully() }
        let seen = NIOLoopBoundBox.makeBoxSendingValue([[Int]](repeating: [], count: 3), eventLoop: loop)
        let inside = Atomic(0)
        let overlaps = Atomic(0)
        DispatchQueue.concurrentPerform(iterations: 3) { thread in
            for number in 0..<3_000 {
                let task: @Sendable () -> Void = {
                    if inside.add(1, ordering: .relaxed).newValue > 1 { overlaps.add(1, ordering: .relaxed) }
                    seen.value[thread].append(number)
                    _ = Errands.offer(Job { loop.executeWithoutWaking { loop.execute {} } }, .brief)
                    loop.execute { loop.execute { loop.execute { loop.execute { loop.execute {} } } } }
                    inside.subtract(1, ordering: .relaxed)
                }
                if number % 3 == 0 { loop.execute(task) } else { loop.executeWithoutWaking(task) }
                if number % 10 == 0 { try? loop.submit {}.wait() }
            }
        }
        #expect(try loop.submit { seen.value.allSatisfy { $0 == Array(0..<3_000) } }.wait())
        #expect(overlaps.load(ordering: .relaxed) == 0)
    }

    /// Two threads and a visitor take their steps in any order.
    @Test(arguments: 1...20 as ClosedRange<UInt64>) func theDoorKeepsItsPromises(seed: UInt64) {
        enum Place { case asleep, woken, inside, aboutToGo, away, resting }
        var (random, door) = (SeededRandom(seed: seed), LoopDoor())
        door.addSpareThread()
        var (threads, isVisited, isSignalled, waiting) = ([Place.asleep, .asleep], false, false, 0)
        for _ in 0..<3_000 {
            let (one, choice) = (Int.random(in: 0...1, using: &random), Int.random(in: 0..<6, using: &random))
            switch (threads[one], choice) {
            case (_, 0):
                waiting += 1
                if door.post({}) { isSignalled = true }
            case (_, 1) where isVisited:
                isVisited = false
                if door.leave(unfinished: false) { isSignalled = true }
            case (_, 1): isVisited = door.visit()
            case (.asleep, _): (threads[one], isSignalled) = (.woken, false)
            case (.woken, _):
                let step = door.arrive(with: [])
                threads[one] = step == .enter ? .inside : step == .rest ? .resting : .asleep
            case (.inside, 2):
                guard let otherRests = door.beginErrands() else { break }
                threads[one] = .aboutToGo
                if otherRests { threads[1 - one] = .asleep }
            case (.inside, 3): if door.leaveIfIdle() { threads[one] = .asleep }
            case (.inside, _):
                isSignalled = false
                waiting -= door.takeMail()?.tasks.count ?? 0
            case (.aboutToGo, _):
                threads[one] = .away
                if door.leave(unfinished: false) { isSignalled = true }
            case (.away, _): if door.endErrands() { threads[one] = .asleep }
            case (.resting, _): break
            }
            let inside = threads.count { $0 == .inside || $0 == .aboutToGo } + (isVisited ? 1 : 0)
            let isServed = threads.contains { $0 != .away && $0 != .resting }
            guard inside <= 1, isServed, waiting == 0 || inside == 1 || isSignalled || threads.contains(.woken) else {
                Issue.record("seed \(seed): \(threads), visited: \(isVisited), \(waiting) tasks wait")
                return
            }
        }
    }

    @Test(arguments: 1...5 as ClosedRange<UInt64>) func timersComeInOrderWhicheverAreTakenBack(seed: UInt64) {
        var (random, heap) = (SeededRandom(seed: seed), TimerHeap())
        var kept: [TimerHeap.Timer] = []
        for step in 0..<900 {
            kept.append(TimerHeap.Timer(.uptimeNanoseconds(.random(in: 0..<99, using: &random))) { _ in })
            heap.insert(kept[kept.count - 1])
            if step % 3 == 0 { _ = heap.cancel(kept.remove(at: .random(in: kept.indices, using: &random))) }
        }
        let taken = Array(AnyIterator { heap.takeDue(.distantFuture) })
        #expect(taken.map(ObjectIdentifier.init) == kept.sorted { $0.deadline < $1.deadline }.map(ObjectIdentifier.init))
    }
}
