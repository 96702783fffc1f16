import Glibc
import LinuxHost
import NIOCore
import Synchronization

/// Why a name has no address.
public struct LookupError: Error, CustomStringConvertible {
    public static let noSuchHost: String = "no such host"

    public let description: String

    /// - Parameter code: the result of the `getaddrinfo` that has just returned.
    init(_ code: Int32) {
        // glibc's EAI_NODATA, which Swift does not import: the name exists, but has no address.
        let noData: Int32 = -5
        let cause: Int32 = errno
        description =
            switch code {
            case EAI_NONAME, noData: Self.noSuchHost
            case EAI_AGAIN: "no response from a name server, or a temporary failure"
            case EAI_SYSTEM where [EMFILE, ENFILE, ENOMEM].contains(cause): String(cString: strerror(cause))
            // glibc reports this too if it cannot load a source of that line, and the static program loads none.
            case EAI_SYSTEM: "system error; check that the hosts line of /etc/nsswitch.conf includes dns"
            default: String(cString: gai_strerror(code))
            }
    }
}

/// The addresses of names, from the system's resolver, which blocks. Each name is looked up on a thread of its own, once for all
/// that ask at the time. So a name server that does not answer delays only connections to that name.
public enum HostLookup {
    private struct Question: Hashable {
        let host: String
        let port: Int
    }

    private static let asked = Mutex<[Question: [EventLoopPromise<[SocketAddress]>]]>([:])

    /// In the system's order of preference. Fails with ``LookupError``.
    public static func addresses(of host: String, port: Int, on eventLoop: any EventLoop) -> EventLoopFuture<[SocketAddress]> {
        let promise = eventLoop.makePromise(of: [SocketAddress].self)
        let question = Question(host: host, port: port)
        let isFirst = asked.withLock { asked in
            asked[question, default: []].append(promise)
            return asked[question]?.count == 1
        }
        guard isFirst else { return promise.futureResult }
        // At the limit on tasks, blocking the caller is better than never connecting.
        if let thread = DaemonThread.attempt("lookup", { answer(question) }) { thread.detach() } else { answer(question) }
        return promise.futureResult
    }

    private static func answer(_ question: Question) {
        let found: Result<[SocketAddress], any Error> = Result { try Sockets.addresses(of: question.host, port: question.port) }
        for promise in asked.withLock({ $0.removeValue(forKey: question) ?? [] }) { promise.completeWith(found) }
    }
}
