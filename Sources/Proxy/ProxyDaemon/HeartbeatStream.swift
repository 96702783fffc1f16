import Balancing
import Bytes
import EtcdAPI
import GRPC
import HTTP
import Host

/// Receives one member's heartbeats, and sends it the proxy's report. Confined to one event loop.
final class HeartbeatStream: GRPCClientCallReceiver {
    private static let longestMessage: Int = 16 << 10
    /// With a lower `--max-concurrent-streams`, this stream and the clients' could leave none for probes.
    private static let leastStreamLimit: Int = 16

    let connection: HTTP2ClientConnection
    private(set) var latest: MemberHeartbeat?
    private var call: GRPCClientCall?
    private var reported: ProxyReport
    private let report: () -> ProxyReport
    private let onHeartbeat: (MemberHeartbeat) -> Void
    private let onEnd: (_ wasRefused: Bool) -> Void

    /// nil unless the probes have a suitable connection to the target.
    /// - Parameter probed: the connection whose cluster the last probe has shown.
    init?(
        _ connections: GRPCConnections, _ target: GRPCTarget, probed: HTTP2ClientConnection?, report: @escaping () -> ProxyReport,
        onHeartbeat: @escaping (MemberHeartbeat) -> Void, onEnd: @escaping (_ wasRefused: Bool) -> Void
    ) {
        guard let connection = connections.lastConnection(to: target), connection === probed, connection.isReady,
            connection.canOpen,
            connection.session.streamLimit >= Self.leastStreamLimit
        else { return nil }
        (self.connection, self.report, self.onHeartbeat, self.onEnd) = (connection, report, onHeartbeat, onEnd)
        reported = report()
        call = connections.call(target, Procedure.heartbeats.path, timeout: nil, longestMessage: Self.longestMessage, self)
        call?.send(reported.encoded())
    }

    /// The stream would keep a draining connection open.
    func endIfDraining() { if !connection.canOpen { end(wasRefused: false) } }

    func end(wasRefused: Bool) {
        guard let call = call.take() else { return }
        call.cancel()
        onEnd(wasRefused)
    }

    // The parameter's type is the protocol's; the bytes are decoded at once.
    func callReceived(_ message: UnsafeRawBufferPointer, on call: GRPCClientCall) {
        guard let heartbeat = try? MemberHeartbeat(decoding: message), heartbeat.isValid else { return end(wasRefused: true) }
        latest = heartbeat
        onHeartbeat(heartbeat)
        let current: ProxyReport = report()
        guard call.isWritable, exchange(&reported, with: current) != current || heartbeat.wantsReport else { return }
        call.send(current.encoded())
    }

    func callEnded(_ call: GRPCClientCall, _ end: GRPCCallEnd) { self.end(wasRefused: connection.canOpen) }
}

extension MemberHeartbeat {
    var isValid: Bool { intervalMilliseconds > 0 && status.header != nil }
    var interval: Instant.Span { .milliseconds(Int64(min(intervalMilliseconds, 30_000))) }
}

extension ProbeReport {
    /// - Parameter isLoggedIn: The member has accepted the proxy's last call that needs a user.
    init(_ heartbeat: MemberHeartbeat, isLoggedIn: Bool) {
        self.init(heartbeat.status)
        (zone, membersDigest, predecessors) = (heartbeat.zone, heartbeat.membersDigest, heartbeat.predecessors.suffix(3))
        requiresLogin = heartbeat.isAuthenticationEnabled && !isLoggedIn
    }
}
