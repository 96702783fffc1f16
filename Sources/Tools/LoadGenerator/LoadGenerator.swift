import Glibc
import NIOCore
import Polling
import Synchronization

/// Runs workloads and watchers against a cluster. Its calls block, and come from one thread.
public final class LoadGenerator: Sendable {
    public let settings: LoadSettings
    private let group = PollingEventLoopGroup()
    private let eventLoop: any EventLoop
    private let loop: NIOLoopBoundBox<LoadLoop>

    private static let tick = Duration.milliseconds(200)

    /// - Parameter besides: connections beside those of the clients, which come last.
    public init(_ settings: LoadSettings, besides: Int = 0) {
        self.settings = settings
        let eventLoop = group.next()
        self.eventLoop = eventLoop
        var now = timespec()
        clock_gettime(CLOCK_REALTIME, &now)
        let nanoseconds = Int64(now.tv_sec) &* 1_000_000_000 &+ Int64(now.tv_nsec)
        loop = .makeBoxSendingValue(
            LoadLoop(settings, eventLoop, connections: settings.connections + besides, unixNanoseconds: nanoseconds),
            eventLoop: eventLoop)
    }

    /// Makes the connections.
    /// - Parameter bar: draws how far it is, where there is a terminal for it.
    public func connect(bar: ProgressBar?) throws(BenchmarkFailure) {
        Interruption.isHeard = true
        eventLoop.execute { [loop] in Self.tick(loop.value, bar) }
        try wait { loop, done in loop.connect(done) }.get()
    }

    public func close() {
        Interruption.isHeard = false
        _ = try? eventLoop.submit { [loop] in loop.value.close() }.wait()
        try? group.syncShutdownGracefully()
    }

    private static func tick(_ loop: LoadLoop, _ bar: ProgressBar?) {
        if Interruption.isWanted { loop.interrupt() }
        if let bar, let (done, all) = loop.progress() { bar.draw(done, of: all) }
        loop.after(tick) { self.tick(loop, bar) }
    }

    /// Has all clients carry out a workload.
    /// - Parameter compaction: what is forgotten meanwhile.
    public func run(
        _ workload: some Workload, _ amount: LoadAmount, compaction: CompactionPlan? = nil
    ) throws(BenchmarkFailure) -> CrewResult {
        let clients = settings.clients
        return try finished(
            wait { loop, done in
                let compactions = compaction.map { RegularCompaction(loop, $0) }
                let crew = RequestCrew(loop, workload, amount, clients: clients, on: loop.connections[...]) { result in
                    compactions?.stop()
                    done(result)
                }
                compactions?.start { crew.stop($0) }
                crew.start()
            })
    }

    /// One that could do nothing at all has only its reason to tell.
    private func finished(_ result: CrewResult) throws(BenchmarkFailure) -> CrewResult {
        if let failure = result.failure, result.statistics.allSatisfy({ $0.count == 0 }) { throw failure }
        return result
    }

    /// Begins something on the loop and waits until it is done.
    func wait<Value: Sendable>(_ begin: @escaping @Sendable (LoadLoop, @escaping (Value) -> Void) -> Void) -> Value {
        let promise = eventLoop.makePromise(of: Value.self)
        eventLoop.execute { [loop] in begin(loop.value) { promise.succeed($0) } }
        // Whatever begins also ends: with the connections at the latest.
        do { return try promise.futureResult.wait() } catch {
            preconditionFailure("a promise that only succeeds has failed: \(error)")
        }
    }
}

/// How far a benchmark is, on one line of a terminal that is drawn again and again. Used by one thread at a time.
public final class ProgressBar: Sendable {
    private let hasDrawn = Atomic<Bool>(false)

    /// nil where standard error is no terminal.
    public init?() { if isatty(2) == 0 { return nil } }

    func draw(_ done: Int, of all: Int) {
        hasDrawn.store(true, ordering: .relaxed)
        write("\r" + Self.line(done, of: all))
    }

    /// Makes room for the report.
    public func finish() { if hasDrawn.exchange(false, ordering: .relaxed) { write("\r\u{1b}[K") } }

    private func write(_ text: String) {
        var text = text
        text.withUTF8 { _ = Glibc.write(2, $0.baseAddress, $0.count) }
    }

    /// Without a total only the count is known.
    static func line(_ done: Int, of all: Int) -> String {
        guard all > 0, all < .max else { return " \(done) " }
        let share = min(1, Double(done) / Double(all))
        let width = 40
        let full = Int(share * Double(width))
        let bar = String(repeating: "=", count: full) + String(repeating: " ", count: width - full)
        return " \(done) / \(all) [\(bar)] \(Int(share * 100))% "
    }
}
