import Budget
import NIOCore

/// Limits and timeouts of a server. Durations of zero or less mean "at once", never "no limit".
public struct ServerConfiguration: Sendable {
    public var http2 = HTTP2Limits()
    public var http1 = HTTP1Limits()
    public var budget = MemoryBudget.unlimited
    /// nil if the application has rules of its own.
    public var browsers: BrowserRules? = BrowserRules()
    /// From the connection's beginning until its first bytes told the protocol, and from HTTP/2's preface until the first SETTINGS.
    /// With TLS it starts after the handshake. Past it the connection is closed.
    public var prefaceTimeout: Duration = .seconds(10)
    /// A header block begun and not ended, on HTTP/1 and HTTP/2.
    public var headerTimeout: Duration = .seconds(10)
    /// How long a connection that was told to go is given to read that and close, before it is closed.
    public var lingerTimeout: Duration = .seconds(1)
    /// Where remarkable events go, from any event loop; at most `logBurst` at once and `logPerSecond` a second from each loop, so that
    /// a client cannot fill the log.
    public var log: @Sendable (ServerLogRecord) -> Void = { _ in }
    public var logBurst = 50
    public var logPerSecond = 5
    /// The first event loop takes so many connections before the others get any.
    public var firstLoopShare: Int = 0
    /// Called on a new connection's event loop, before anything is read.
    public var onAccepted: (@Sendable (ConnectionInfo, any Channel) -> Void)?
    /// Called on a connection's event loop when its client has proved who it is.
    public var onIdentified: (@Sendable (ConnectionInfo, _ closed: EventLoopFuture<Void>) -> Void)?

    public init() {}
}

public struct HTTP1Limits: Sendable {
    /// All header fields of a request, names and values (431 past it), one of them, and their number.
    public var maximumHeaderListBytes = 64 << 10
    public var maximumHeaderFields = 256
    /// A request's body, for HTTP/1 and for plain HTTP over HTTP/2. Past it 413.
    public var maximumBodyBytes = 2 << 20
    /// For each 16 KiB of a body, and for its end (408 past it).
    public var bodyTimeout: Duration = .seconds(30)
    /// Between a response and the next request on a kept connection. An HTTP/2 client that has sent GOAWAY has as long to read the
    /// end of its last response.
    public var idleTimeout: Duration = .seconds(120)
    /// Response bytes waiting on one HTTP/1 connection; a further write breaks its exchange off.
    public var maximumQueuedOutput = 512 << 20

    public init() {}

    /// Whether a body that has `received` bytes and now gets `count` more is given ``bodyTimeout`` anew.
    static func extendsBodyTimeout(received: Int, adding count: Int) -> Bool {
        (received + count) >> 14 > received >> 14
    }
}

/// One remarkable event, for the log.
public struct ServerLogRecord: Sendable {
    public enum Level: Sendable { case debug, info, warning }
    public var level: Level
    public var peer: String
    public var message: String
    /// Records dropped before this one because there were too many.
    public var dropped: Int
}
