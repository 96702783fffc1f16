import CLinux
import Glibc
import NIOCore

/// What the kernel does for one event loop: it watches descriptors, wakes on request, and keeps an alarm. For any thread.
///
/// Descriptors are watched for everything at once and by edges (EPOLLET), so it takes no call to pause reading or to wait for room. The alarm is a
/// descriptor, because a timeout would have the kernel set a timer for every sleep.
final class Poller: Sendable {
    /// What an event carries: a descriptor, and how many sockets have had its number. A thread may hold an event of a socket that another has closed.
    struct Token: Hashable {
        static let wake = Token(bits: .max)
        static let alarm = Token(bits: .max - 1)

        let bits: UInt64

        var descriptor: Int { Int(bits & 0xffff_ffff) }
        var generation: UInt32 { UInt32(bits >> 32) }
    }

    private let poll = epoll_create1(Int32(EPOLL_CLOEXEC))
    // Neither is ever read: each write, and each alarm, is an edge.
    private let signal = clinux_eventfd()
    private let alarm = clinux_timerfd()

    init() {
        // Loops are made when a program starts, before it serves clients.
        let isReady = watch(signal, as: .wake) && watch(alarm, as: .alarm)
        precondition(isReady, "the system refuses the descriptors of an event loop")
    }

    deinit { for descriptor in [poll, signal, alarm] { close(descriptor) } }

    /// What is true of the descriptor now is told once, also when it is watched `again`.
    func watch(_ descriptor: Int32, as token: Token, again: Bool = false) -> Bool {
        var event = epoll_event()
        event.events = Readiness.everything.rawValue
        event.data.u64 = token.bits
        return epoll_ctl(poll, again ? EPOLL_CTL_MOD : EPOLL_CTL_ADD, descriptor, &event) == 0
    }

    /// Closing is not enough where a duplicate stays open.
    func forget(_ descriptor: Int32) { epoll_ctl(poll, EPOLL_CTL_DEL, descriptor, nil) }

    /// Of several threads that sleep here, an event wakes the one that came last.
    func events(into room: UnsafeMutableBufferPointer<epoll_event>, sleeping: Bool) -> UnsafeBufferPointer<epoll_event> {
        var count: Int32
        // SIGCONT interrupts the call. Without another, timeouts would fire before the input of the pause has been read.
        repeat {
            count = room.baseAddress.map { epoll_wait(poll, $0, Int32(room.count), sleeping ? -1 : 0) } ?? 0
        } while count < 0 && errno == EINTR
        return UnsafeBufferPointer(rebasing: room[..<Int(max(0, count))])
    }

    func wake() {
        var one: UInt64 = 1
        _ = write(signal, &one, 8)
    }

    /// Zero would turn the alarm off.
    func setAlarm(_ deadline: NIODeadline) { clinux_set_timerfd(alarm, max(1, deadline.uptimeNanoseconds)) }
}

extension Poller.Token {
    /// `descriptor` is one that a call has returned, so not negative.
    init(_ descriptor: Int32, generation: UInt32) { bits = UInt64(generation) << 32 | UInt64(descriptor) }
}
