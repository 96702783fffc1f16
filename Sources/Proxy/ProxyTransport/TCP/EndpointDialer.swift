import Addresses
import Balancing
import Glibc
import Host
import LinuxHost
import NIOCore
import Polling

/// Connects a client's connection to an endpoint, in the manner of "Happy Eyeballs" (RFC 8305).
///
/// When an endpoint refuses, the next one is dialed at once. When an endpoint does not answer for a moment, the next one is dialed as well: an
/// address that swallows packets costs a quarter of a second and not a timeout. The first connection that is established, and known to lead to the right cluster, is used. Dials that were late
/// by then still get the rest of their time, because the balancer has to know whether their endpoints can be reached. Confined to its event
/// loop; the dials under way hold it.
final class EndpointDialer {
    struct Connected {
        let endpoint: EndpointID
        let address: EndpointAddress
        /// The loop watches it already.
        let descriptor: Int32
    }

    private struct PendingDial {
        let endpoint: EndpointID
        let address: EndpointAddress
        let dial: Dial
        let began: NIODeadline
    }

    private let loop: RelayLoop
    private let affinity: UInt64?
    private var tried: [EndpointID] = []
    /// Dials that were made.
    private(set) var attempts: Int = 0
    /// A dial of this round has had no response.
    private var hasTimedOut: Bool = false
    private let began: NIODeadline
    private var pending: [PendingDial] = []
    /// Established connections that wait for a probe to show their cluster.
    private var unidentified: [(connection: Connected, since: Instant)] = [] {
        didSet { loop.unidentified[ObjectIdentifier(self)] = unidentified.isEmpty ? nil : self }
    }
    private var nextDial: Scheduled<Void>?
    /// nil once it was called, or will not be.
    private var completion: ((Connected?) -> Void)?

    /// - Parameter completion: Gets nil when no endpoint is left. The account of the endpoint that is used stays open with the balancer.
    init(_ loop: RelayLoop, affinity: UInt64?, _ completion: @escaping (Connected?) -> Void) {
        self.loop = loop
        self.affinity = affinity
        self.completion = completion
        began = loop.eventLoop.now
    }

    /// Dials the first endpoint, or the next one.
    func dialNext() {
        loop.polling.assertInEventLoop()
        nextDial?.cancel()
        nextDial = nil
        guard completion != nil else { return }
        if loop.balancer.isIdle { return loop.balancer.whenAwake(dialNext) }
        guard let id = loop.balancer.pick(.connection, affinity: affinity, excluding: tried),
            let address = loop.balancer.address(of: id)
        else {
            if pending.isEmpty, unidentified.isEmpty { roundEnded() }
            return
        }
        if !tried.isEmpty { loop.balancer.countRetry() }
        tried.append(id)
        attempts += 1
        loop.balancer.began(id)
        let dial = Dial(loop.polling, limit: loop.settings.connectTimeout) { [self] in dialEnded(id, $0) }
        // Before the dial begins, because it may fail at once.
        pending.append(PendingDial(endpoint: id, address: address, dial: dial, began: loop.eventLoop.now))
        nextDial = loop.eventLoop.assumeIsolated().scheduleTask(in: Dial.patience) { [weak self] in self?.dialIsLate(id) }
        if address.isUnixSocket {
            dial.connect(toSocket: address.socketPath)
        } else {
            dial.connect(to: address.host, port: Int(address.port))
        }
    }

    /// In a network break, a direct client would go on connecting. That costs the members nothing.
    private func roundEnded() {
        let isPatient: Bool = loop.balancer.view.connectPatience != nil
        guard exchange(&hasTimedOut, with: false), isPatient,
            (loop.eventLoop.now - began).nanoseconds < ConnectionTimeouts.pause.nanoseconds
        else { return complete(nil) }
        tried = []
        dialNext()
    }

    private func dialIsLate(_ id: EndpointID) {
        loop.balancer.suspect(id)
        dialNext()
    }

    private func dialEnded(_ id: EndpointID, _ result: Result<Int32, Dial.Failure>) {
        // A dial ends once, and says nothing after it was cancelled, which is what else removes it from the list.
        guard let ended = removePending(id) else { preconditionFailure("a dial has ended that was not pending") }
        switch result {
        case .success(let descriptor):
            loop.balancer.answered(id, latency: .nanoseconds((loop.eventLoop.now - ended.began).nanoseconds))
            let connected = Connected(endpoint: id, address: ended.address, descriptor: descriptor)
            guard completion != nil else { return discard(connected) }
            let view: BalancingView = loop.balancer.view
            guard view.clusterRule != nil, view.endpoint(id)?.hidesCluster == false else { return complete(connected) }
            unidentified.append((connected, SystemClock.now()))
            loop.balancer.identify(id)
        case .failure(let failure):
            if case .timedOut = failure { hasTimedOut = true }
            loop.balancer.finished(id, Outcome(failure))
            dialNext()
        }
    }

    /// See ``HealthEffect/identified(_:asOf:isAdmitted:)``.
    func identified(_ id: EndpointID, asOf time: Instant, isAdmitted: Bool) {
        guard let index = unidentified.firstIndex(where: { $0.connection.endpoint == id && $0.since <= time }) else { return }
        let connection: Connected = unidentified.remove(at: index).connection
        guard !isAdmitted else { return complete(connection) }
        discard(connection)
        dialNext()
    }

    private func discard(_ connection: Connected) {
        loop.polling.close(connection.descriptor)
        loop.balancer.finished(connection.endpoint, .abandoned)
    }

    /// The endpoint is not to be used any more. Nothing has been sent to it, so the next one is dialed in its place.
    func endpointLeft(_ id: EndpointID) {
        identified(id, asOf: SystemClock.now(), isAdmitted: false)
        guard let dial = removePending(id) else { return }
        abandon(dial)
        dialNext()
    }

    private func removePending(_ id: EndpointID) -> PendingDial? {
        pending.firstIndex { $0.endpoint == id }.map { pending.remove(at: $0) }
    }

    private func abandon(_ pending: PendingDial) {
        pending.dial.cancel()
        loop.balancer.finished(pending.endpoint, .abandoned)
    }

    /// The client has gone: `completion` is not called.
    func cancel() {
        completion = nil
        complete(nil)
    }

    private func complete(_ connected: Connected?) {
        nextDial?.cancel()
        nextDial = nil
        while let waiting = unidentified.popLast() { discard(waiting.connection) }
        let now = loop.eventLoop.now
        for dial in pending where now - dial.began < Dial.patience { abandon(dial) }
        pending.removeAll { now - $0.began < Dial.patience }
        let completion = completion
        self.completion = nil
        completion?(connected)
    }
}

extension Outcome {
    init(_ failure: Dial.Failure) {
        switch failure {
        case .timedOut: self = .connectTimedOut
        // This machine has run out of descriptors, memory or ports: the endpoint was not even asked.
        case .failed(let error, _) where [EMFILE, ENFILE, ENOBUFS, ENOMEM, EADDRNOTAVAIL].contains(error.code): self = .abandoned
        case .failed, .noAddress: self = .connectFailed
        }
    }
}
