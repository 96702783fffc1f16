import Host
import Raft

/// When a connection's payloads leave on a link with a limited ``VirtualNetwork/bandwidth``. While one connection fills the link, the
/// member's others wait in a router's queue.
struct SocketPacing {
    private static let longestQueue = Instant.Span.milliseconds(700)
    private static let progressInterval = Instant.Span.milliseconds(200)

    private var sentUntil = Instant(nanoseconds: 0)
    private var lastDeparture = Instant(nanoseconds: 0)

    /// When parts of the payload arrive, and when the whole leaves. nil without a limit.
    mutating func send(bytes: Int, from member: MemberID, _ network: VirtualNetwork, now: Instant) -> (
        partial: [Instant], whole: Instant
    )? {
        guard let bandwidth = network.bandwidth else { return nil }
        let start = max(now, sentUntil)
        sentUntil = start + Instant.Span(nanoseconds: Int64(bytes) * 1_000_000_000 / Int64(bandwidth))
        let full = max(sentUntil, network.busyUntil[member] ?? now)
        network.busyUntil[member] = full
        lastDeparture = max(lastDeparture, sentUntil, min(full, now + Self.longestQueue))
        let step = Self.progressInterval.nanoseconds
        let partial = stride(from: step, to: (sentUntil - start).nanoseconds, by: Int(step)).map {
            start + Instant.Span(nanoseconds: $0)
        }
        return (partial, lastDeparture)
    }
}
