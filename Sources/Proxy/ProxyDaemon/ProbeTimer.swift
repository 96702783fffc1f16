import Balancing
import HTTP
import NIOCore

/// Reports that one probe is late, without ending it. Each of its requests has the whole timeout. Confined to one event loop.
final class ProbeTimer {
    let timeout: Duration
    private let connectingTimeout: Duration
    private let onLate: (ProbeTimer) -> Void
    private var timer: DelayedCall?
    private(set) var wasLate: Bool = false
    /// The probe's connection has stopped responding.
    private(set) var isCutOff: Bool = false
    /// The connection has responded to a check that was sent after the request, so the network does not hold up the response.
    private(set) var isStuck: Bool = false
    /// Of the probe's last request.
    private(set) var connection: HTTP2ClientConnection?

    init(timeout: Duration, connectingTimeout: Duration, onLate: @escaping (ProbeTimer) -> Void) {
        (self.timeout, self.connectingTimeout, self.onLate) = (timeout, connectingTimeout, onLate)
    }

    /// After which a request is given up.
    var limit: Duration { max(timeout, ConnectionTimeouts.response.duration) }
    var tcpLimit: Duration { max(timeout, ConnectionTimeouts.tcp.duration) }
    var isRunning: Bool { timer != nil }

    /// - Parameter connection: nil unless the request uses HTTP/2.
    func time<Value>(_ request: EventLoopFuture<Value>, on connection: HTTP2ClientConnection? = nil, isConnecting: Bool = false)
        -> EventLoopFuture<Value>
    {
        self.connection = connection
        wait(isConnecting || connection?.isReady == false ? connectingTimeout : timeout, request.eventLoop, connection)
        request.assumeIsolated().whenComplete { [self] _ in timer.take()?.cancel() }
        return request
    }

    private func wait(
        _ delay: Duration, _ eventLoop: any EventLoop, _ connection: HTTP2ClientConnection?, isChecked: Bool = false
    ) {
        timer = DelayedCall(eventLoop, delay) { [self] in
            // By the next timeout, this shows whether the member is slow, or its host may be gone.
            (wasLate, isCutOff) = (true, connection?.session.isResponsive == false)
            isStuck = isChecked && !isCutOff
            let wasSent: Bool = connection?.isReady == true
            connection?.session.checkResponsiveness()
            wait(timeout, eventLoop, connection, isChecked: wasSent)
            onLate(self)
        }
    }
}
