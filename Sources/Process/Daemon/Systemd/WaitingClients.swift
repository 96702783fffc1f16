import CSystemd
import Glibc
import Host
import LinuxHost

/// The connections that wait at systemd's sockets. As long as there is one, systemd starts a failed service again at once.
public struct WaitingClients {
    /// As the units' `RestartSec=`.
    private static let pause: Instant.Span = .seconds(2)

    private let listeners: Range<Int32>

    /// To be called before ``InheritedSockets/take(names:)``.
    public init() {
        func number(_ name: String) -> Int32? { getenv(name).flatMap { Int32(String(cString: $0)) } }
        let count: Int32 = number("LISTEN_PID") == getpid() ? min(max(0, number("LISTEN_FDS") ?? 0), 1_024) : 0
        listeners = SD_LISTEN_FDS_START..<SD_LISTEN_FDS_START + count
    }

    /// For a service that cannot start. If a client waits, this closes connections for a while, which limits the rate of starts.
    public func turnAway() {
        guard closeNext() else { return }
        let end: Instant = SystemClock.now() + Self.pause
        while SystemClock.now() < end { if !closeNext() { usleep(10_000) } }
    }

    /// False if nobody waits.
    private func closeNext() -> Bool {
        listeners.contains { listener in
            var request: pollfd = pollfd(fd: listener, events: Int16(POLLIN), revents: 0)
            return poll(&request, 1, 0) == 1 && close(accept(listener, nil, nil)) == 0
        }
    }
}
