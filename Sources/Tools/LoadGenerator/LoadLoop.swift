import Addresses
import EtcdAPI
import EtcdClient
import NIOCore

/// What all clients of a benchmark share: its connections, the clock, and the end. Confined to the generator's loop.
///
/// One event loop drives them all: it asks more than a member can answer, and leaves the other cores to the member where both share a
/// machine.
final class LoadLoop {
    let eventLoop: any EventLoop
    let security: MemberTransport
    let token: String
    let dialTimeout: Duration
    /// How long a lost connection is tried again, in nanoseconds.
    let patience: UInt64
    private let refreshInterval: Duration
    private(set) var endpoints: [EndpointAddress]
    private(set) var connections: [LoadConnection] = []
    /// Those with something to send; `flushing` keeps the memory of the list that was worked off last.
    private var unflushed: [LoadTransport] = []
    private var flushing: [LoadTransport] = []
    /// All connections stood at the same time once.
    private(set) var hasBegun = false
    private var connected: ((Result<Void, BenchmarkFailure>) -> Void)?
    /// Those who are to end when the benchmark does.
    private var running: [ObjectIdentifier: (BenchmarkFailure?) -> Void] = [:]
    private(set) var isInterrupted = false
    /// Of the Unix epoch when the loop's clock stood at zero, in nanoseconds.
    private let epoch: Int64
    let countsSeconds: Bool
    /// What is done of how much.
    var progress: () -> (done: Int, of: Int)? = { nil }

    init(_ settings: LoadSettings, _ eventLoop: any EventLoop, connections count: Int, unixNanoseconds: Int64) {
        self.eventLoop = eventLoop
        security = MemberTransport(settings.security)
        token = settings.token
        endpoints = settings.endpoints
        refreshInterval = settings.refreshInterval
        dialTimeout = settings.dialTimeout
        patience = UInt64(clamping: TimeAmount(settings.dialTimeout).nanoseconds)
        countsSeconds = settings.countsSeconds
        epoch = unixNanoseconds &- Int64(clamping: eventLoop.now.uptimeNanoseconds)
        connections = (0..<count).map { LoadConnection(self, $0) }
    }

    /// Nanoseconds of a clock that only runs forward.
    var now: UInt64 { eventLoop.now.uptimeNanoseconds }

    /// The second of the Unix epoch of a moment of the loop's clock.
    func second(_ now: UInt64) -> Int64 { (epoch &+ Int64(clamping: now)) / 1_000_000_000 }

    func after(_ delay: Duration, _ body: @escaping () -> Void) {
        eventLoop.assumeIsolated().scheduleTask(in: TimeAmount(delay), body)
    }

    /// At the end of this turn of the loop: what a thousand clients ask meanwhile leaves in one write for each connection.
    func flushLater(_ transport: LoadTransport) {
        eventLoop.assertInEventLoop()
        unflushed.append(transport)
        if unflushed.count == 1 { eventLoop.assumeIsolated().execute { self.flush() } }
    }

    private func flush() {
        swap(&unflushed, &flushing)
        for transport in flushing { transport.flush() }
        flushing.removeAll(keepingCapacity: true)
    }

    // MARK: Connections

    /// Makes all connections; the first that fails ends it.
    func connect(_ done: @escaping (Result<Void, BenchmarkFailure>) -> Void) {
        connected = done
        if refreshInterval > .zero { refresh(after: refreshInterval) }
        for connection in connections { connection.connect() }
    }

    func connectionIsReady() {
        guard !hasBegun, connections.allSatisfy(\.isReady) else { return }
        hasBegun = true
        connected?(.success(()))
        connected = nil
    }

    func connectionFailed(_ text: String) {
        if let connected {
            self.connected = nil
            return connected(.failure(BenchmarkFailure(text)))
        }
        if connections.allSatisfy(\.isGivenUp) { end(BenchmarkFailure(text)) }
    }

    func close() { for connection in connections { connection.close() } }

    /// Connections that are made from now on go to the members the cluster has now.
    private func refresh(after interval: Duration) {
        after(interval) { [self] in
            guard let connection = connections.first(where: \.isReady) else { return }
            let request = MemberListRequest().encoded()
            LoneCall(on: connection) { [self] answer in
                if case .success(let bytes) = answer, let list = try? MemberListResponse(decoding: bytes) {
                    let found = list.members.flatMap(\.clientURLs).compactMap { try? EndpointAddress(parsing: $0) }
                    if !found.isEmpty { endpoints = found }
                }
                refresh(after: interval)
            }.ask(.clusterMemberList, request)
        }
    }

    // MARK: The end

    /// Has `end` called when the benchmark ends before its time: because the user wants it to, or with a failure.
    func began(_ runner: AnyObject, end: @escaping (BenchmarkFailure?) -> Void) {
        running[ObjectIdentifier(runner)] = end
        if isInterrupted { end(nil) }
    }

    func ended(_ runner: AnyObject) { running[ObjectIdentifier(runner)] = nil }

    func interrupt() {
        guard !isInterrupted else { return }
        isInterrupted = true
        end(nil)
    }

    private func end(_ failure: BenchmarkFailure?) { for end in Array(running.values) { end(failure) } }
}
