import NIOCore

/// The time that a connection's timeouts gain because its server is distant. A server that is silent, or hangs nearby, gains none.
enum DistanceAllowance {
    /// TCP, two for TLS 1.2 or for TLS 1.3 and HTTP/2's SETTINGS, and the request.
    private static let roundTrips: Int64 = 4
    /// Every timeout suffices for shorter round trips.
    private static let shortest: TimeAmount = .milliseconds(100)
    /// A longer handshake is more likely to have lost a packet, or to have waited for DNS.
    private static let longest: TimeAmount = .seconds(1)

    /// - Parameter handshake: how long TCP took to connect, which is one round trip.
    static func after(handshake: TimeAmount) -> Duration {
        handshake < shortest ? .zero : .nanoseconds(roundTrips * min(handshake, longest).nanoseconds)
    }
}
