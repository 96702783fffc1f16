import CLinux
import Dispatch
import Glibc
import LinuxHost
import NIOCore
import Synchronization

/// The event loop of all of Quorate's programs. Futures, timers, tasks and channel handlers are NIO's.
///
/// It is not bound to one thread, as NIO's loops are. Waking a thread costs more than most requests do, so a thread that is awake may come in for a
/// task (``executeWithoutWaking(_:)``), and a loop with two threads lets one go on ``Errands``.
///
/// `@unchecked Sendable`: everything below "Of the thread inside" is touched only by the one thread that `door` has let in, which
/// `assertInEventLoop` checks in debug builds. The door's mutex orders what one such thread wrote before what the next reads.
public final class PollingEventLoop: EventLoop, @unchecked Sendable {
    private let poller = Poller()
    private let door: Mutex<LoopDoor> = Mutex(LoopDoor())
    private let threadInside = Atomic<UInt>(0)
    private let traffic: Atomic<UInt64> = Atomic(0)
    /// Where the second thread rests.
    private let bench: WakeSignal?

    // MARK: Of the thread inside

    /// By descriptor.
    private var sockets: [(owner: (any PolledSocket)?, generation: UInt32)] = []
    /// Closed when the events at hand are done, so that no owner meets a new socket under its old number.
    private var closing: [Int32] = []
    private var tasks = CircularBuffer<() -> Void>()
    /// For the next pass, after the sockets.
    private var postponed: [() -> Void] = []
    private var background: BackgroundQueue<() -> Bool> = BackgroundQueue()
    private var goingOn: Set<ObjectIdentifier> = []
    private var timers = TimerHeap()
    private var alarm: NIODeadline?
    private var whenStopped: [@Sendable () -> Void] = []
    private var unstartedSpare: (name: String, stack: Int)?
    /// What all channels read into.
    var readBuffer: ByteBuffer?

    private static let eventsAtOnce = 256
    /// With more events than this at once an errand would wait for too long.
    private static let fewEvents = 4
    /// Tasks that tasks start run in the same pass, so many generations of them.
    private static let taskGenerations = 4

    /// Starts its thread.
    /// - Parameters:
    ///   - name: of the thread, at most 15 bytes.
    ///   - errandStack: The loop takes errands, and starts a second thread for the first one. Both have stacks of so many bytes.
    public init(name: String, errandStack: Int? = nil) {
        bench = errandStack.map { _ in WakeSignal() }
        unstartedSpare = errandStack.map { (name, $0) }
        DaemonThread.start(name, stack: errandStack) { self.run() }.detach()
    }

    // MARK: Sockets

    /// Tells `socket` from now on what happens at a descriptor that does not block. A descriptor that is watched already changes owner.
    ///
    /// The kernel watches so many sockets for each user. One more is shut down, and its owner told so in the next pass.
    public func watch(_ descriptor: Int32, for socket: any PolledSocket) {
        assertInEventLoop()
        // A descriptor that a call has returned: not negative, and no larger than the process's limit.
        let index = Int(descriptor)
        while sockets.count <= index { sockets.append((nil, 0)) }
        let former = exchange(&sockets[index].owner, with: socket)
        let token = Poller.Token(descriptor, generation: sockets[index].generation)
        guard !poller.watch(descriptor, as: token, again: former != nil) else { return }
        shutdown(descriptor, Int32(SHUT_RDWR))
        postpone { self.tell(token, [.readable, .writable, .inputEnds, .hangUp, .failed]) }
    }

    /// Forgets the descriptor and closes it at the end of this pass. One that the loop does not know was closed when the loop ended.
    public func close(_ descriptor: Int32) {
        assertInEventLoop()
        let index = Int(descriptor)
        guard sockets.indices.contains(index), sockets[index].owner.take() != nil else { return }
        sockets[index].generation &+= 1
        closing.append(descriptor)
    }

    /// Stops watching the descriptor and leaves it open, so that any loop can take it over.
    public func forget(_ descriptor: Int32) {
        assertInEventLoop()
        let index = Int(descriptor)
        guard sockets.indices.contains(index), sockets[index].owner.take() != nil else { return }
        sockets[index].generation &+= 1
        poller.forget(descriptor)
    }

    /// Calls ``PolledSocket/goOn()`` after the others had their turn.
    public func goOnLater(_ socket: any PolledSocket) {
        guard goingOn.insert(ObjectIdentifier(socket)).inserted else { return }
        postpone {
            self.goingOn.remove(ObjectIdentifier(socket))
            socket.goOn()
        }
    }

    func postpone(_ task: @escaping () -> Void) {
        assertInEventLoop()
        postponed.append(task)
    }

    /// Runs expensive work by the rules of ``BackgroundQueue``, and not before the sockets have been read again. The caller has to limit how
    /// much it queues.
    /// - Parameter work: returns false if there was nothing left to do.
    public func inBackground(_ work: @escaping () -> Bool) { postpone { self.background.append(work) } }

    /// The bytes that this loop's channels have read and written; from any thread.
    public var trafficBytes: UInt64 { traffic.load(ordering: .relaxed) }

    /// Only the thread inside counts, so the addition need not be atomic.
    func countTraffic(_ bytes: Int) { traffic.store(trafficBytes &+ UInt64(clamping: bytes), ordering: .relaxed) }

    // MARK: Threads

    private func run() {
        let room = UnsafeMutableBufferPointer<epoll_event>.allocate(capacity: Self.eventsAtOnce)
        defer { room.deallocate() }
        let errands = Errands { [self] in
            if let (name, stack) = unstartedSpare {
                guard let spare = DaemonThread.attempt(name, stack: stack, { self.run() }) else { return false }
                spare.detach()
                unstartedSpare = nil
                door.withLock { $0.addSpareThread() }
            }
            guard let otherRests = door.withLock({ $0.beginErrands() }) else { return false }
            if otherRests { bench?.wake() }
            return true
        }
        errands.accept {
            while true {
                let events = poller.events(into: room, sleeping: true)
                switch door.withLock({ $0.arrive(with: events.lazy.map { ($0.token, $0.readiness) }) }) {
                case .enter: guard serve(events, room, errands) else { return }
                case .poll: break
                case .rest: bench?.wait(nil)
                case .end: return
                }
            }
        }
    }

    /// Stays inside while there is something to do and no errand. False when the loop has ended.
    private func serve(
        _ first: UnsafeBufferPointer<epoll_event>, _ room: UnsafeMutableBufferPointer<epoll_event>, _ errands: Errands
    ) -> Bool {
        var events = first
        while true {
            enter()
            errands.areWelcome = events.count <= Self.fewEvents && postponed.isEmpty && background.isEmpty
            pass(events)
            if errands.arePending {
                leave()
                errands.run()
                return door.withLock { $0.endErrands() }
            }
            if !whenStopped.isEmpty {
                errands.areWelcome = false
                end()
                return false
            }
            if !isUnfinished {
                prepareToLeave()
                if door.withLock({ $0.leaveIfIdle() }) { return true }
            }
            events = poller.events(into: room, sleeping: false)
        }
    }

    private var isUnfinished: Bool { !tasks.isEmpty || !postponed.isEmpty || !background.isEmpty || !whenStopped.isEmpty }

    private func enter() { threadInside.store(UInt(pthread_self()), ordering: .relaxed) }

    private func prepareToLeave() {
        if let next = timers.next, mustMoveAlarm(to: next) {
            alarm = next
            poller.setAlarm(next)
        }
        threadInside.store(0, ordering: .relaxed)
    }

    /// The alarm of a timer that was taken back stays while it is far: many requests pass until then, and each would move it.
    private func mustMoveAlarm(to next: NIODeadline) -> Bool {
        guard let alarm else { return true }
        return next < alarm || next > alarm && alarm < .now() + .milliseconds(1)
    }

    private func leave() {
        let unfinished = isUnfinished
        prepareToLeave()
        if door.withLock({ $0.leave(unfinished: unfinished) }) { poller.wake() }
    }

    /// Runs `task`, and the tasks that it starts, on the calling thread if the loop is idle. Otherwise the same as ``execute(_:)``.
    func visit(_ task: @escaping @Sendable () -> Void) {
        guard door.withLock({ $0.visit() }) else { return execute(task) }
        enter()
        if tasks.isEmpty {
            task()
            finishPass()
        } else {
            // Tasks that are left over are no visitor's business. Leaving wakes a thread for all.
            _ = door.withLock { $0.post(task) }
        }
        leave()
    }

    // MARK: A pass

    private func pass(_ events: UnsafeBufferPointer<epoll_event>) {
        let due = exchange(&postponed, with: [])
        var isIdle: Bool = events.isEmpty && due.isEmpty
        for event in events { tell(event.token, event.readiness) }
        if let mail = door.withLock({ $0.takeMail() }) {
            for (token, readiness) in mail.events { tell(token, readiness) }
            for task in mail.tasks { task() }
            isIdle = false
        }
        runTimers()
        for task in due { task() }
        finishPass()
        if !background.isEmpty { runBackground(isIdle: isIdle) }
    }

    private func runBackground(isIdle: Bool) {
        let start: NIODeadline = .now()
        while let work = background.take(isIdle: isIdle, now: start) {
            guard work() else { continue }
            background.ran(from: start, to: .now())
            break
        }
        finishPass()
    }

    private func tell(_ token: Poller.Token, _ readiness: Readiness) {
        if token == .alarm { alarm = nil }
        guard token.descriptor < sockets.count, sockets[token.descriptor].generation == token.generation else { return }
        let owner = sockets[token.descriptor].owner
        owner?.ready(readiness)
    }

    /// No more than there were when this began: one that starts itself again at once cannot keep the loop.
    private func runTimers() {
        let now = NIODeadline.now()
        for _ in 0..<timers.count {
            guard let timer = timers.takeDue(now) else { return }
            timer.end(isDue: true)
        }
    }

    private func finishPass() {
        for _ in 0..<Self.taskGenerations where !tasks.isEmpty {
            for _ in 0..<tasks.count { tasks.removeFirst()() }
        }
        while let descriptor = closing.popLast() {
            poller.forget(descriptor)
            Glibc.close(descriptor)
        }
    }

    private func end() {
        for task in door.withLock({ $0.end() }) { task() }
        // Whoever hears of the end may dial again, or start a timer.
        for _ in 0..<Self.taskGenerations {
            for descriptor in sockets.indices {
                let owner = sockets[descriptor].owner
                owner?.loopEnds()
                close(Int32(descriptor))
            }
            for task in exchange(&postponed, with: []) { task() }
            finishPass()
            for _ in 0..<timers.count { timers.takeDue(.distantFuture)?.end(isDue: false) }
        }
        background = BackgroundQueue()
        threadInside.store(0, ordering: .relaxed)
        poller.wake()
        bench?.wake()
        for told in exchange(&whenStopped, with: []) { told() }
    }

    // MARK: EventLoop

    /// Relaxed is enough: a thread can find its own number only where it has stored that itself.
    public var inEventLoop: Bool { threadInside.load(ordering: .relaxed) == UInt(pthread_self()) }

    /// Tasks for a loop that has ended are dropped.
    public func execute(_ task: @escaping @Sendable () -> Void) {
        if inEventLoop { return tasks.append(task) }
        if door.withLock({ $0.post(task) }) { poller.wake() }
    }

    public func submit<T>(_ task: @escaping @Sendable () throws -> T) -> EventLoopFuture<T> {
        let promise = makePromise(of: T.self)
        execute { promise.assumeIsolated().completeWith(Result { try task() }) }
        return promise.futureResult
    }

    /// A timer that is cancelled on the loop does not run, even if it is due in the same pass.
    public func scheduleTask<T>(deadline: NIODeadline, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        let promise = makePromise(of: T.self)
        let timer = TimerHeap.Timer(deadline) { isDue in
            guard isDue else { return promise.fail(EventLoopError.shutdown) }
            promise.assumeIsolated().completeWith(Result { try task() })
        }
        onLoop { self.timers.insert(timer) }
        return Scheduled(promise: promise) { self.onLoop { withExtendedLifetime(self.timers.cancel(timer)) {} } }
    }

    public func scheduleTask<T>(in span: TimeAmount, _ task: @escaping @Sendable () throws -> T) -> Scheduled<T> {
        scheduleTask(deadline: .now() + span, task)
    }

    private func onLoop(_ work: @escaping @Sendable () -> Void) {
        if inEventLoop { work() } else { execute(work) }
    }

    public func shutdownGracefully(queue: DispatchQueue, _ callback: @Sendable @escaping ((any Error)?) -> Void) {
        stop { queue.async { callback(nil) } }
    }

    /// `tell` runs once the loop has stopped, on any thread.
    func stop(then tell: @Sendable @escaping () -> Void) {
        let (hasEnded, mustWake) = door.withLock { ($0.hasEnded, $0.post { self.whenStopped.append(tell) }) }
        if hasEnded { tell() }
        if mustWake { poller.wake() }
    }
}

extension epoll_event {
    fileprivate var token: Poller.Token { Poller.Token(bits: data.u64) }
    fileprivate var readiness: Readiness { Readiness(rawValue: events) }
}

/// Tests run in virtual time on loops of NIO that have neither sockets nor threads; there these are ordinary tasks.
extension EventLoop {
    /// Runs `body` after the loop has looked at its sockets, so that work in portions holds up no client. To be called on the loop.
    public func afterSockets(_ body: @escaping () -> Void) {
        if let polling = self as? PollingEventLoop { polling.postpone(body) } else { assumeIsolated().execute(body) }
    }

    /// As `execute`, but an idle loop is not woken: the calling thread runs `task` in its place, before this returns.
    public func executeWithoutWaking(_ task: @escaping @Sendable () -> Void) {
        if let polling = self as? PollingEventLoop { polling.visit(task) } else { execute(task) }
    }
}
