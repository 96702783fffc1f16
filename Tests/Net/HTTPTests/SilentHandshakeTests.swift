import Glibc
import NIOCore
import Testing

@testable import HTTP
@testable import Polling

/// The kernel keeps the time here, so these tests take a few real seconds.
@Suite struct SilentHandshakeTests {
    @Test func aHandshakeThatTheNetworkHasLostEndsEarly() throws {
        let link = try SocketLink(connectTimeout: .seconds(30))
        try link.losePackets()
        #expect(try link.awaitEnd() == ClientConnectionEnd(.connectTimedOut, "read: connection timed out"))
        #expect(try !link.inspect { $0.wasAccepted })
    }

    @Test func aPausedServerGetsTheWholeTime() throws {
        let link = try SocketLink(connectTimeout: .seconds(3))
        #expect(try link.awaitEnd() == ClientConnectionEnd(.connectTimedOut, "no connection within 3.0 seconds"))
        #expect(try link.inspect { $0.wasAccepted })
    }

    @Test func aReadyConnectionOutlastsABreak() throws {
        let link = try SocketLink(connectTimeout: .seconds(30))
        try link.completeHandshake()
        try link.losePackets()
        #expect(try link.awaitEnd { $0.close() }.kind == .notNeeded)
    }
}

/// A client connection with a TCP timeout of one second. Its server is a bare socket, which reads nothing.
private final class SocketLink {
    private final class Observer: HTTP2ClientConnectionDelegate, Sendable {
        let ended: EventLoopPromise<ClientConnectionEnd>

        init(_ loop: any EventLoop) { ended = loop.makePromise() }
        func connectionIsReady(_ connection: HTTP2ClientConnection) {}
        func connectionIsDraining(_ connection: HTTP2ClientConnection) {}
        func connectionClosed(_ connection: HTTP2ClientConnection, _ end: ClientConnectionEnd) { ended.succeed(end) }
    }

    private let group = PollingEventLoopGroup()
    private let observer: Observer
    private let client: NIOLoopBound<HTTP2ClientConnection>
    private let server: Int32

    init(connectTimeout: Duration) throws {
        let listening = try ListeningPlace.open(host: "127.0.0.1", port: 0, backlog: 1, reusesPort: false)
        defer { close(listening) }
        let port = try #require(Sockets.localAddress(listening)?.port)
        let loop = group.next()
        observer = Observer(loop)
        client = try loop.submit { [observer] in
            var configuration = HTTP2ClientConfiguration()
            configuration.connectTimeout = connectTimeout
            configuration.tcpTimeout = .seconds(1)
            let connection = HTTP2ClientConnection(
                to: .tcp(host: "127.0.0.1", port: port), output: LoopOutput(eventLoop: loop), pool: HTTP2ClientStreamPool(),
                configuration: configuration, delegate: observer)
            connection.connect()
            return NIOLoopBound(connection, eventLoop: loop)
        }.wait()
        var entry = pollfd(fd: listening, events: Int16(POLLIN), revents: 0)
        try #require(poll(&entry, 1, 10_000) == 1)
        server = accept(listening, nil, nil)
    }

    deinit {
        close(server)
        try? group.syncShutdownGracefully()
    }

    func inspect(_ body: @escaping @Sendable (HTTP2ClientConnection) -> Bool) throws -> Bool {
        try client.eventLoop.submit { [client] in body(client.value) }.wait()
    }

    /// Sends an empty SETTINGS frame.
    func completeHandshake() throws {
        let frame: [UInt8] = [0, 0, 0, 4, 0, 0, 0, 0, 0]
        try #require(write(server, frame, frame.count) == frame.count)
        while try inspect({ !$0.isReady && $0.end == nil }) { sched_yield() }
    }

    /// Attaches a socket filter whose only instruction is "accept 0 bytes".
    func losePackets() throws {
        var instruction: (code: UInt16, jumps: UInt16, value: UInt32) = (6, 0, 0)
        // The kernel copies the program during the call.
        let status = withUnsafePointer(to: &instruction) { pointer in
            var program: (count: UInt16, instructions: UnsafeRawPointer) = (1, UnsafeRawPointer(pointer))
            return setsockopt(server, SOL_SOCKET, SO_ATTACH_FILTER, &program, socklen_t(MemoryLayout.size(ofValue: program)))
        }
        try #require(status == 0)
    }

    /// - Parameter later: runs when the TCP timeout is long past.
    func awaitEnd(later: @escaping @Sendable (HTTP2ClientConnection) -> Void = { _ in }) throws -> ClientConnectionEnd {
        client.eventLoop.scheduleTask(in: .seconds(3)) { [client] in later(client.value) }
        return try observer.ended.futureResult.wait()
    }
}
