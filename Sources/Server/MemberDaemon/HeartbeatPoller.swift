import Daemon
import Host
import LinuxHost
import Member
import NIOCore
import Synchronization

/// Polls ``BusyHeartbeats`` on the peers' event loop. No timer runs while the member is idle.
final class HeartbeatPoller: Sendable {
    let heartbeats: BusyHeartbeats
    private let turnThread: Mutex<ThreadCPUClock> = Mutex(ThreadCPUClock.current)
    private let pulse: LoopPulse

    /// - Parameter pulse: the member thread's, so that the watchdog does not end a step that makes progress.
    init(heartbeatInterval: Instant.Span, pulse: LoopPulse) {
        heartbeats = BusyHeartbeats(heartbeatInterval: heartbeatInterval)
        self.pulse = pulse
    }

    /// On the thread that is about to run a turn.
    func turnBegins() { turnThread.withLock { $0 = .current } }

    /// Whether the present turn is long because it computes, rather than because it waits.
    var isComputing: Bool {
        heartbeats.lastSent.map { SystemClock.now() < $0 + heartbeats.interval + heartbeats.interval } ?? false
    }

    func schedulePoll(_ peers: PeerFront) {
        peers.network.eventLoop.scheduleTask(in: .nanoseconds(heartbeats.interval.nanoseconds)) { [self] in
            guard let messages = heartbeats.poll(now: SystemClock.now(), cpuTime: turnThread.withLock { $0 }.time) else { return }
            if !messages.isEmpty { pulse.beat() }
            peers.send(messages)
            schedulePoll(peers)
        }
    }
}
