import EtcdAPI
import NIOCore

/// Keeps a lease alive for as long as it exists itself, at whatever member answers.
public final class LeaseKeeper: Sendable {
    private let eventLoop: any EventLoop
    private let task: NIOLoopBoundBox<Renewal>

    /// - Parameters:
    ///   - seconds: The time that was granted.
    ///   - lost: Called on the client's loop when the lease has ended, or may have: no member has renewed it within its time.
    public init(_ client: ClusterClient, lease: Int64, seconds: Int64, lost: @escaping @Sendable () -> Void) {
        eventLoop = client.eventLoop
        task = .makeBoxSendingValue(Renewal(lease, seconds, lost), eventLoop: client.eventLoop)
        eventLoop.execute { [task, core = client.core] in task.value.begin(core.value) }
    }

    public func stop() { eventLoop.execute { [task] in task.value.isStopped = true } }
}

private final class Renewal {
    var isStopped = false
    private let request: [UInt8]
    private let milliseconds: Int64
    private let lost: @Sendable () -> Void
    private var expiry: Scheduled<Void>?

    init(_ lease: Int64, _ seconds: Int64, _ lost: @escaping @Sendable () -> Void) {
        request = LeaseKeepAliveRequest(id: lease).encoded()
        milliseconds = min(max(1, seconds), 1 << 32) * 1_000
        self.lost = lost
    }

    func begin(_ core: ClientCore) {
        extend(from: core.eventLoop.now, core)
        renew(core)
    }

    private func renew(_ core: ClientCore) {
        guard !isStopped else { return }
        // Counted from the question, the lease ends here no later than in the cluster.
        let asked = core.eventLoop.now
        let pause = milliseconds / 3
        // A slow login would never finish if each renewal began it again.
        UnaryExchange(
            core, .leaseKeepAlive, request, at: core.settings.endpoints, timeout: .milliseconds(pause),
            loginTimeout: .milliseconds(milliseconds)
        ) { [self] result in
            var next = asked + .milliseconds(min(pause, 500))
            if case .success(let bytes) = result, let answer = try? LeaseKeepAliveResponse(decoding: bytes) {
                guard answer.ttl > 0 else { return end() }
                extend(from: asked, core)
                next = asked + .milliseconds(pause)
            }
            core.eventLoop.assumeIsolated().scheduleTask(deadline: next) { self.renew(core) }
        }.begin()
    }

    private func extend(from moment: NIODeadline, _ core: ClientCore) {
        expiry?.cancel()
        expiry = core.eventLoop.assumeIsolated().scheduleTask(deadline: moment + .milliseconds(milliseconds)) { self.end() }
    }

    private func end() {
        guard !isStopped else { return }
        isStopped = true
        lost()
    }
}
