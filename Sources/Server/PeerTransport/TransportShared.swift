import Host
import LinuxHost
import NIOCore
import Raft
import Synchronization
import Telemetry
import WAL

/// What every part of the transport needs to know; from any thread.
final class TransportShared: Sendable {
    let settings: PeerSettings
    let eventLoop: any EventLoop
    let client: PeerHTTPClient
    let pool: WorkerPool
    let snapshots: SnapshotDirectory
    let metrics: NetworkMetrics
    let log: Log
    let sink: any PeerSink
    let receivedStreamBytes: Atomic<UInt64> = Atomic(0)
    private let active = Mutex<[MemberID: PeerActivity]>([:])

    init(
        _ settings: PeerSettings, eventLoop: any EventLoop, client: PeerHTTPClient, pool: WorkerPool,
        snapshots: SnapshotDirectory, metrics: NetworkMetrics, log: Log, sink: any PeerSink
    ) {
        self.settings = settings
        self.eventLoop = eventLoop
        self.client = client
        self.pool = pool
        self.snapshots = snapshots
        self.metrics = metrics
        self.log = log
        self.sink = sink
    }

    /// The loop's clock, which is the host's monotonic one.
    var now: Instant { Instant(nanoseconds: eventLoop.now.uptimeNanoseconds) }

    func activity(of member: MemberID) -> PeerActivity { active.withLock { $0[member] } ?? PeerActivity() }

    func setActive(_ member: MemberID, since: Instant?) {
        active.withLock { $0[member, default: PeerActivity()].setActive(since: since) }
    }

    func setFenceSupport(_ member: MemberID, _ support: FenceSupport) {
        active.withLock { $0[member, default: PeerActivity()].fenceSupport = support }
    }

    func updateTimes<Result: Sendable>(_ member: MemberID, _ change: (inout LinkTimes) -> Result) -> Result {
        active.withLock { change(&$0[member, default: PeerActivity()].times) }
    }

    /// A stream from or to a peer is new.
    func streamOpened(_ member: MemberID) { active.withLock { $0[member, default: PeerActivity()].streamOpened() } }
}
