import Bytes
import EtcdAPI
import Host

/// Why a v3 call has failed. A write may have taken effect unless a member has refused it.
public struct V3Error: Error, Equatable, Sendable {
    public let code: GRPCCode
    public let message: String

    /// The response does not fit into the client's memory.
    public static let tooLarge: V3Error = V3Error(
        .resourceExhausted, "quorate proxy: the response exceeds the connection's memory limit: list smaller directories")

    public static let shortOfMemory: V3Error = V3Error(
        .unavailable, "quorate proxy: other requests use the memory budget: try again")
    public static let malformed: V3Error = V3Error(.internal, "quorate proxy: the member's response is malformed")

    public init(_ code: GRPCCode, _ message: String) { (self.code, self.message) = (code, message) }
    init(_ error: EtcdError) { self.init(error.code, error.message) }

    func `is`(_ error: EtcdError) -> Bool { message == error.message }
    var isDenial: Bool { self.is(.permissionDenied) }
    /// The request has had no effect, and may succeed with a new token.
    var wantsLogin: Bool { EtcdError.asksForNewToken(message) }
    var isTemporary: Bool { code == .unavailable || code == .deadlineExceeded }
    /// A limit for a user or a prefix.
    var exceedsLimit: Bool { message.hasPrefix("etcdserver: limit exceeded: ") }
    var exceedsPrefixLimit: Bool { exceedsLimit && message.contains(" of prefix ") }
    var isRequestTooLarge: Bool { self.is(.requestTooLarge) || self.is(.tooManyOps) || message.contains("larger than max") }
    /// The request has certainly had no effect. That is not so when etcd reports that it has run out of space.
    var isRefusal: Bool {
        isDenial || wantsLogin || exceedsLimit || isRequestTooLarge || self.is(.tooManyRequests) || code == .invalidArgument
    }
}

/// The v3 calls of one v2 request, and its surroundings.
public protocol V3Transport: AnyObject {
    var now: Instant { get }
    /// Milliseconds since 1970.
    var wallTime: Int64 { get }
    /// False while no member is known to have a leader.
    var hasLeader: Bool { get }
    var isClientWaiting: Bool { get }
    /// The request holds `bytes` of data from now on, unless the result says why it may not.
    func hold(_ bytes: Int) -> V3Error?
    /// Completes exactly once, and never repeats a transaction that may have written.
    func call(
        _ procedure: Procedure, _ request: [UInt8], token: String?, _ completion: @escaping (Result<[UInt8], V3Error>) -> Void)
}

/// The HTTP response to a v2 request, and the watch stream behind a wait.
public protocol V2Transport: V3Transport {
    func respond(_ response: V2Response)
    /// Sends the head of a response whose body follows.
    func begin(_ head: V2Response)
    func write(_ bytes: [UInt8])
    func end()
    /// Breaks a response off, so that the client notices.
    func abort()
    /// Calls `body` once the client has read most of what was written, unless it leaves.
    func whenWritable(_ body: @escaping () -> Void)
    /// Replaces an earlier timer. Nothing is called once the response is complete.
    func after(_ delay: Instant.Span, _ body: @escaping () -> Void)

    /// Replaces the request's watch stream.
    func openWatch(_ requests: [WatchRequest], token: String?)
    /// Completes with the stream's next response, or with its end, unless the client leaves.
    func nextWatchResponse(_ completion: @escaping (Result<WatchResponse, V3Error>) -> Void)
}
