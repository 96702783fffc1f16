import Glibc
import Synchronization

/// Turns SIGTERM, SIGINT and SIGHUP into calls on an ordinary thread. The signals are blocked everywhere and waited for by one
/// thread, so nothing ever runs inside a signal handler.
public enum ProcessSignals {
    public enum Wish: Sendable { case stop, reload }

    private static let hearer = Mutex<(@Sendable (Int32, Wish) -> Void)?>(nil)

    /// Call before other threads are started, so that they inherit the blocked signals.
    public static func block() {
        var set = signals
        pthread_sigmask(SIG_BLOCK, &set, nil)
    }

    /// These would end the process, but have no effect on a Go program such as etcd. Log rotation scripts send the first one.
    /// They are not set to be ignored, because child processes would inherit that.
    public static func blockUnused() {
        var set: sigset_t = sigset_t()
        sigemptyset(&set)
        for number in [SIGUSR1, SIGUSR2, SIGIO, SIGPWR, SIGVTALRM, SIGXCPU, SIGXFSZ] { sigaddset(&set, number) }
        pthread_sigmask(SIG_BLOCK, &set, nil)
    }

    /// For programs that may simply end.
    public static func unblock() {
        var set = signals
        pthread_sigmask(SIG_UNBLOCK, &set, nil)
    }

    /// From now on `body` is called for each signal, one at a time, and nobody else.
    public static func install(_ body: @escaping @Sendable (Wish) -> Void) { setHandler { _, wish in body(wish) } }

    /// The same for a command that cleans up before it exits, and has nothing to reload. A signal that the parent process set to be ignored
    /// (`nohup`, a script's `&`) stays ignored; `sigwait` would deliver it all the same.
    public static func onTermination(evenIfIgnored: Set<Int32> = [SIGTERM], _ body: @escaping @Sendable () -> Void) {
        setHandler { number, _ in if evenIfIgnored.contains(number) || !isIgnored(number) { body() } }
    }

    private static func setHandler(_ body: @escaping @Sendable (Int32, Wish) -> Void) {
        let isFirst = hearer.withLock { hearer in
            defer { hearer = body }
            return hearer == nil
        }
        if isFirst { _ = DaemonThread.start("signals") { hear() } }
    }

    private static func hear() {
        let endsWithTerminal = hasTerminal && !isIgnored(SIGHUP)
        var set = signals
        var number: Int32 = 0
        while sigwait(&set, &number) == 0 {
            // Who starts a program in a terminal and closes that, without nohup, expects the program to end.
            let isReload = number == SIGHUP && !(endsWithTerminal && !hasTerminal)
            hearer.withLock { $0 }?(number, isReload ? .reload : .stop)
        }
    }

    private static var hasTerminal: Bool {
        let descriptor = open("/dev/tty", O_RDONLY | O_NOCTTY | O_CLOEXEC)
        if descriptor >= 0 { close(descriptor) }
        return descriptor >= 0
    }

    private static func isIgnored(_ number: Int32) -> Bool {
        var action = sigaction()
        sigaction(number, nil, &action)
        return action.isIgnored
    }

    private static var signals: sigset_t {
        var set = sigset_t()
        sigemptyset(&set)
        sigaddset(&set, SIGTERM)
        sigaddset(&set, SIGINT)
        sigaddset(&set, SIGHUP)
        return set
    }
}

extension sigaction {
    /// Whether the signal has no effect: the address of its handler, which is as large as a number, is then `SIG_IGN`, 1.
    var isIgnored: Bool { unsafeBitCast(__sigaction_handler.sa_handler, to: Int.self) == 1 }
}
