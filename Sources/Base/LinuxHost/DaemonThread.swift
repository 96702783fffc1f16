import CLinux
import Glibc
import Host
import Synchronization

/// A thread of our own, for work that blocks. It runs until `body` returns; ``join()`` waits for that.
public struct DaemonThread: Sendable {
    private final class Body {
        let name: String
        let run: @Sendable () -> Void
        init(name: String, run: @escaping @Sendable () -> Void) {
            self.name = name
            self.run = run
        }
    }

    private let handle: pthread_t

    /// Exits the process with an error if the system refuses the thread: see ``ThreadLimit``.
    ///
    /// - Parameters:
    ///   - name: at most 15 bytes, as the kernel keeps it.
    ///   - stack: bytes it may use; the system's choice unless given, or where the system does not grant that many.
    public static func start(_ name: String, stack: Int? = nil, _ body: @escaping @Sendable () -> Void) -> DaemonThread {
        guard let thread = attempt(name, stack: stack, body) else { ThreadLimit.exit(starting: name) }
        return thread
    }

    /// The same for work that the process can do without: nil where the system grants no further thread.
    public static func attempt(_ name: String, stack: Int? = nil, _ body: @escaping @Sendable () -> Void) -> DaemonThread? {
        let box = Unmanaged.passRetained(Body(name: name, run: body))
        var handle = pthread_t()
        var result = EAGAIN
        if let stack {
            var attributes = pthread_attr_t()
            pthread_attr_init(&attributes)
            pthread_attr_setstacksize(&attributes, stack)
            result = create(&handle, &attributes, box)
            pthread_attr_destroy(&attributes)
        }
        if result != 0 { result = create(&handle, nil, box) }
        guard result == 0 else {
            box.release()
            return nil
        }
        return DaemonThread(handle: handle)
    }

    private static func create(
        _ handle: inout pthread_t, _ attributes: UnsafePointer<pthread_attr_t>?, _ box: Unmanaged<Body>
    ) -> Int32 {
        pthread_create(
            &handle, attributes,
            { raw in
                let body = Unmanaged<Body>.fromOpaque(raw!).takeRetainedValue()
                clinux_name_thread(body.name)
                SignalStack.prepare()
                body.run()
                SignalStack.release()
                return nil
            }, box.toOpaque())
    }

    /// Runs `body` on a thread with a stack of that many bytes, and waits for it.
    public static func run<Value: Sendable>(
        _ name: String, stack: Int, _ body: @escaping @Sendable () -> Value
    ) -> Value {
        let result = Mutex<Value?>(nil)
        start(name, stack: stack) {
            let value = body()
            result.withLock { $0 = value }
        }.join()
        return result.withLock { $0 }!
    }

    /// Returns nil if `body` takes longer than `limit`, and lets it run on.
    public static func run<Value: Sendable>(_ name: String, within limit: Instant.Span, _ body: @escaping @Sendable () -> Value)
        -> Value?
    {
        let result: Mutex<Value?> = Mutex(nil)
        let signal: WakeSignal = WakeSignal()
        start(name) {
            let value: Value = body()
            result.withLock { $0 = value }
            signal.wake()
        }.detach()
        signal.wait(limit)
        return result.withLock { $0 }
    }

    public func join() { pthread_join(handle, nil) }

    /// Nobody will wait for its end.
    public func detach() { pthread_detach(handle) }
}
