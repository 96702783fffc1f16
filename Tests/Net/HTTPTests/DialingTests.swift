import Glibc
import NIOCore
import Synchronization
import Testing

@testable import HTTP
@testable import Polling

@Suite struct DialingTests {
    /// A name of which the first address refuses, as on a host whose `localhost` is `::1` too.
    @Test func theNextAddressIsTriedAndHandlersHearOfOneConnectionOnly() throws {
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        let (listening, good) = try listener()
        defer { close(listening) }
        let refusing = try unused()
        let heard = try connect(group.next(), [refusing, refusing, good])
        #expect(heard == ["added", "active"])
    }

    @Test func anAddressThatSaysNothingIsNotWaitedFor() throws {
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        let (listening, good) = try listener()
        let full = try ListeningPlace.open(host: "127.0.0.1", port: 0, backlog: 0, reusesPort: false)
        // Somebody listens there whose queue is full: the kernel swallows who else would connect.
        let silent = try #require(Sockets.localAddress(full))
        let waiting = try (0..<3).map { _ in try Sockets.startConnecting(to: silent) }
        defer { for descriptor in [listening, full] + waiting { close(descriptor) } }
        var entry = pollfd(fd: waiting[0], events: Int16(POLLOUT), revents: 0)
        #expect(poll(&entry, 1, 10_000) == 1)
        #expect(try connect(group.next(), [silent, good]) == ["added", "active"])
    }

    /// Such a connection stands before the call that makes it returns.
    @Test func handlersOfAUnixSocketHearThatItStands() throws {
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        let path = "/tmp/dialing-test-\(getpid()).sock"
        defer { unlink(path) }
        let listening = try ListenAddress.unix(path: path, replaceExisting: true).openSocket(backlog: 5)
        defer { close(listening) }
        #expect(try connect(group.next(), nil, to: .unix(path: path)) == ["added", "active"])
    }

    @Test func failuresAreToldAsGoTellsThem() throws {
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        func failure(_ address: ConnectAddress, _ addresses: [SocketAddress]? = nil) -> String {
            do { return "\(try connect(group.next(), addresses, to: address))" } catch { return "\(error)" }
        }
        let port = try #require(try unused().port)
        let refused = "dial tcp 127.0.0.1:\(port): connect: connection refused"
        #expect(failure(.tcp(host: "127.0.0.1", port: port)) == refused)
        #expect(failure(.tcp(host: "two.test", port: port), [try unused(port)]) == refused)
        // The resolver rejects this name without a name server.
        #expect(failure(.tcp(host: "no..host", port: 1)) == "dial tcp: lookup no..host: no such host")
        #expect(failure(.unix(path: "/nowhere/x")) == "dial unix /nowhere/x: connect: no such file or directory")
    }

    @Test func aConnectionWithoutItsHandlersIsClosed() throws {
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        let (listening, good) = try listener()
        defer { close(listening) }
        let eventLoop = group.next()
        let address = ConnectAddress.tcp(host: "127.0.0.1", port: try #require(good.port))
        let made = eventLoop.flatSubmit {
            address.connect(on: eventLoop, within: .seconds(20)) { _ in throw DialError.unknownHost("refused by the test") }
        }
        #expect(throws: DialError.unknownHost("refused by the test")) { _ = try made.wait() }
        var entry = pollfd(fd: listening, events: Int16(POLLIN), revents: 0)
        #expect(poll(&entry, 1, 10_000) == 1)
        let accepted = accept(listening, nil, nil)
        defer { close(accepted) }
        var byte: UInt8 = 0
        #expect(read(accepted, &byte, 1) == 0)
    }

    // MARK: Support

    private func connect(
        _ eventLoop: any EventLoop, _ addresses: [SocketAddress]?, to address: ConnectAddress = .tcp(host: "two.test", port: 1)
    ) throws -> [String] {
        let log = EventLog()
        let stands = eventLoop.makePromise(of: Void.self)
        let channel = try eventLoop.flatSubmit {
            let configure = { (channel: any Channel) in try channel.pipeline.syncOperations.addHandler(Listener(log, stands)) }
            let made =
                addresses.map { found in
                    address.connect(on: eventLoop, within: .seconds(20), from: nil, configure: configure) { $0.start(found) }
                } ?? address.connect(on: eventLoop, within: .seconds(20), configure: configure)
            return made.always { if case .failure(let error) = $0 { stands.fail(error) } }
        }.wait()
        try stands.futureResult.wait()
        defer { try? channel.close().wait() }
        return log.events.withLock { $0 }
    }

    private func listener() throws -> (Int32, SocketAddress) {
        let descriptor = try ListeningPlace.open(host: "127.0.0.1", port: 0, backlog: 5, reusesPort: false)
        return (descriptor, try #require(Sockets.localAddress(descriptor)))
    }

    /// An address at which nobody listens.
    private func unused(_ port: Int? = nil) throws -> SocketAddress {
        if let port { return try SocketAddress(ipAddress: "127.0.0.1", port: port) }
        let (descriptor, address) = try listener()
        close(descriptor)
        return address
    }
}

private final class EventLog: Sendable { let events = Mutex<[String]>([]) }

private final class Listener: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let log: EventLog
    private let stands: EventLoopPromise<Void>

    init(_ log: EventLog, _ stands: EventLoopPromise<Void>) {
        self.log = log
        self.stands = stands
    }

    func handlerAdded(context: ChannelHandlerContext) { log.events.withLock { $0.append("added") } }
    func handlerRemoved(context: ChannelHandlerContext) { log.events.withLock { $0.append("removed") } }
    func channelActive(context: ChannelHandlerContext) {
        log.events.withLock { $0.append("active") }
        stands.succeed()
    }
}
