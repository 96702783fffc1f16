import Host

/// When the proxy gives up a connection to a member. Traffic leaves a slow member much sooner, but a new handshake would only add to its load.
public enum ConnectionTimeouts {
    /// For a handshake, as in gRPC's clients, and for a probe.
    public static let response: Instant.Span = .seconds(20)
    /// For TCP alone. Starting again costs the member nothing, and the kernel's retransmissions become rare after this time.
    public static let tcp: Instant.Span = .seconds(5)
    /// For calls that have nowhere else to go, and their connections, while the members may only be paused.
    public static let pause: Instant.Span = .seconds(60)
}
