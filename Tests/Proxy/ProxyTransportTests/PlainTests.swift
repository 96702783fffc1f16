import Balancing
import HTTP
import NIOCore
import NIOPosix
import Synchronization
import Testing

@testable import ProxyTransport

/// What a client's socket has received.
private final class Received: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    private let bytes = Mutex("")
    var text: String { bytes.withLock { $0 } }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let more = String(buffer: unwrapInboundIn(data))
        bytes.withLock { $0 += more }
    }
}

/// HTTP/1.1 through the proxy, spoken byte by byte.
@Suite struct PlainTests {
    private func connect(to address: ConnectAddress) throws -> (any Channel, Received) {
        guard case .tcp(let host, let port) = address else { throw ProxyRig.Timeout(what: "an address") }
        let received = Received()
        let channel = try ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).channelInitializer {
            $0.pipeline.addHandler(received)
        }
        .connect(host: host, port: port).wait()
        return (channel, received)
    }

    /// Sends `text` and returns all that has come when `end` is at its end.
    private func ask(_ rig: ProxyRig, _ text: String, until end: String) throws -> String {
        let (channel, received) = try connect(to: rig.target.address)
        try channel.writeAndFlush(ByteBuffer(string: text)).wait()
        try rig.waitUntil("an answer that ends in \(end)") { received.text.hasSuffix(end) }
        try channel.close().wait()
        return received.text
    }

    @Test func requestsReachAMemberWithTargetAndBody() throws {
        let rig = try ProxyRig([MemberScript(.answer)])
        let answer = try ask(
            rig, "POST /v3/kv/put?a=b HTTP/1.1\r\nhost: x\r\ncontent-length: 4\r\n\r\nbody", until: "0 POST /v3/kv/put?a=b body")
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
        #expect(answer.contains("x-member: 0\r\n"))
    }

    @Test func theProxysOwnPagesAreNotForwarded() throws {
        let rig = try ProxyRig([nil])
        let answer = try ask(rig, "GET /proxy/health HTTP/1.1\r\nhost: x\r\n\r\n", until: "own")
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
    }

    @Test func readsSurviveAMemberThatIsGone() throws {
        let rig = try ProxyRig([nil, MemberScript(.answer)])
        for _ in 0..<4 {
            let answer = try ask(rig, "GET /version HTTP/1.1\r\nhost: x\r\n\r\n", until: "1 GET /version? ")
            #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
        }
    }

    /// One after the other they need no more than one; ports were used up otherwise.
    @Test func aConnectionToAMemberIsUsedAgain() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let seen = Counts()
        let rig = try ProxyRig([], extra: [member(group) { Counting(seen) }])
        for _ in 0..<5 {
            let answer = try ask(rig, "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\n\r\n", until: "\r\n\r\n")
            #expect(answer.hasPrefix("HTTP/1.1 204 No Content\r\n"))
        }
        #expect(seen.requests == 5)
        #expect(seen.connections == 1)
    }

    /// Whatever it asks for: a member that refuses connections has done nothing.
    @Test(arguments: ["GET /v2/keys/a", "PUT /v2/keys/a", "POST /v3/kv/put", "POST /v3/maintenance/status"])
    func whatReachedNobodyGoesToAnother(request: String) throws {
        let rig = try ProxyRig([nil, MemberScript(.answer)])
        for _ in 0..<4 {
            let answer = try ask(rig, request + " HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc", until: "? abc")
            #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n"))
        }
    }

    /// The member takes the request, and ends the connection.
    @Test(arguments: [
        ("GET /v2/keys/a", true), ("POST /v3/kv/range", true), ("PUT /v2/keys/a", false), ("POST /v3/kv/put", false),
        ("POST /v3/kv/txn", false), ("POST /v3/maintenance/defragment", false), ("POST /v3/maintenance/status", false),
    ])
    func onlyReadsAreRepeated(request: String, isRepeated: Bool) throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let (bad, good) = (Counts(), Counts())
        let rig = try ProxyRig([], extra: [member(group) { Counting(bad, answers: false) }, member(group) { Counting(good) }])
        for _ in 0..<4 {
            let (channel, received) = try connect(to: rig.target.address)
            let text = request + " HTTP/1.1\r\nhost: x\r\ncontent-length: 3\r\n\r\nabc"
            try channel.writeAndFlush(ByteBuffer(string: text)).wait()
            try rig.waitUntil("an answer") { received.text.hasSuffix("\r\n\r\n") || received.text.hasSuffix("}\n") }
            try channel.close().wait()
            #expect(received.text.hasPrefix("HTTP/1.1 204 ") || (!isRepeated && received.text.hasPrefix("HTTP/1.1 503 ")))
        }
        // Both are chosen in turn, except during a backoff.
        #expect(bad.requests > 0 && good.requests == (isRepeated ? 4 : 4 - bad.requests))
    }

    /// RFC 9110, section 7.6.1, and what etcd's old proxy added.
    @Test func fieldsOfOneConnectionGoNoFurther() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let seen = Counts()
        let rig = try ProxyRig([], extra: [member(group) { Counting(seen) }])
        let own = ["keep-alive: 5", "proxy-authorization: p", "te: gzip", "trailer: t", "x-mine: 1", "proxy-connection: x"]
        let others = ["authorization: token", "x-other: 2", "accept: */*"]
        let fields = (["connection: keep-alive, X-Mine", "x-forwarded-for: 10.0.0.9"] + own + others).joined(separator: "\r\n")
        _ = try ask(rig, "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\n\(fields)\r\n\r\n", until: "\r\n\r\n")
        let lines = seen.text.split(separator: "\r\n").map { $0.lowercased() }
        for field in others { #expect(lines.contains(field)) }
        for field in own { #expect(!lines.contains { $0.hasPrefix(field.prefix { $0 != ":" } + ":") }, "\(field)") }
        #expect(lines.contains("x-forwarded-for: 10.0.0.9, 127.0.0.1"))
        #expect(!lines.contains("host: x"))
    }

    @Test func readOnlyRefusesWritesAsEtcdsOldProxyDid() throws {
        let rig = try ProxyRig([MemberScript(.answer)], isReadOnly: true)
        let old = try ask(rig, "PUT /v2/keys/a HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n", until: "\r\n\r\n")
        #expect(old.hasPrefix("HTTP/1.1 501 Not Implemented\r\n"))
        let new = try ask(rig, "POST /v3/kv/put HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n", until: "read-only\"}\n")
        #expect(new.hasPrefix("HTTP/1.1 403 Forbidden\r\n"))
        let read = try ask(rig, "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\n\r\n", until: "0 GET /v2/keys/a? ")
        #expect(read.hasPrefix("HTTP/1.1 200 OK\r\n"))
    }

    /// Whatever a request says besides, and however its path is spelled.
    @Test(arguments: [
        "POST /v3/kv/put", "GET /v3/kv/put", "POST /v3/kv/%70ut", "POST /v3%2Fkv/put", "POST /v3/kv/put/", "POST //v3/kv/put",
        "POST /v3//kv/put",
        "POST /V3/KV/PUT", "POST /v3beta/kv/put", "POST /v3/kv/txn", "POST /v3/kv/range/../put", "POST /v3/lease/keepalive",
        "PUT /v2/keys/a", "DELETE /v2/keys/a", "PATCH /v2/keys/a", "PUT /%76%32/keys/a",
        "PUT /config/local/log",
        "POST /etcdserverpb.KV/Put", "PUT http://x/v2/keys/a",
    ])
    func nothingThatWritesPassesAReadOnlyProxy(request: String) throws {
        let member = MemberScript(.answer)
        let rig = try ProxyRig([member], isReadOnly: true)
        let offers = [
            "", "connection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-key: k\r\n",
            "connection: Upgrade\r\nupgrade: h2c\r\n",
        ]
        for fields in offers {
            let (channel, received) = try connect(to: rig.target.address)
            try channel.writeAndFlush(ByteBuffer(string: request + " HTTP/1.1\r\nhost: x\r\n\(fields)content-length: 0\r\n\r\n"))
                .wait()
            try rig.waitUntil("an answer") { received.text.contains("\r\n\r\n") }
            #expect(["403", "501", "400"].contains(String(received.text.dropFirst(9).prefix(3))), "\(received.text)")
            try channel.close().wait()
        }
    }

    /// A gateway takes the method from there.
    @Test func readOnlyRefusesRequestsThatMeanAnotherMethod() throws {
        let rig = try ProxyRig([MemberScript(.answer)], isReadOnly: true)
        let answer = try ask(rig, "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\nX-HTTP-Method-Override: PUT\r\n\r\n", until: "\r\n\r\n")
        #expect(answer.hasPrefix("HTTP/1.1 501 "))
    }

    // MARK: Upgrades

    /// Java's client offers HTTP/2 with its first request. The connection stays one for requests, each of them looked at.
    @Test(arguments: ["h2c", "HTTP/2.0", "TLS/1.0", "IRC/6.9", "x, h2c"])
    func offersOfOtherProtocolsAreDeclined(offer: String) throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let seen = Counts()
        let rig = try ProxyRig([], extra: [member(group) { Counting(seen) }], isReadOnly: true)
        let (channel, received) = try connect(to: rig.target.address)
        let first =
            "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\nconnection: Upgrade, HTTP2-Settings\r\nupgrade: \(offer)\r\nhttp2-settings: AAMAAABk\r\n\r\n"
        let write = "POST /v3/kv/put HTTP/1.1\r\nhost: x\r\ncontent-length: 0\r\n\r\n"
        // Sent together: what follows an offer is a request too.
        try channel.writeAndFlush(ByteBuffer(string: first + write)).wait()
        try rig.waitUntil("an answer") { received.text.contains("\r\n\r\n") }
        #expect(received.text.hasPrefix("HTTP/1.1 204 "))
        // What came behind it has been looked at by the time another client is answered.
        _ = try ask(rig, "GET /v2/keys/a HTTP/1.1\r\nhost: x\r\n\r\n", until: "\r\n\r\n")
        #expect(!seen.text.contains("/v3/kv/put"))
        #expect(!seen.text.lowercased().contains("upgrade") && !seen.text.lowercased().contains("http2-settings"))
        try channel.close().wait()
    }

    /// The path is spelled so that it looks like a page here and is a call of the gateway at the member.
    @Test func aReadOnlyProxyJoinsCallsThatReadAlone() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let seen = Counts()
        let rig = try ProxyRig([], extra: [member(group) { Counting(seen) }], isReadOnly: true)
        for path in ["/x/..//v3/kv/put", "/version", "/v2/keys/a"] {
            let answer = try ask(
                rig, "GET \(path) HTTP/1.1\r\nhost: x\r\nconnection: Upgrade\r\nupgrade: websocket\r\n\r\n", until: "\r\n\r\n")
            #expect(answer.hasPrefix("HTTP/1.1 204 "))
        }
        #expect(!seen.text.lowercased().contains("upgrade"))
    }

    /// An error is the member's own; of anything else the answer to the same request without the offer.
    @Test func aMemberThatDoesNotAgreeAnswersOverHTTP() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let bad = "HTTP/1.1 400 Bad Request\r\nSec-Websocket-Version: 13\r\nContent-Length: 4\r\n\r\nbad\n"
        let plain = "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nplain"
        let rig = try ProxyRig([], extra: [member(group) { Saying(bad, otherwise: plain) }])
        let (channel, received) = try connect(to: rig.target.address)
        try channel.writeAndFlush(ByteBuffer(string: Self.upgrade)).wait()
        try rig.waitUntil("the error") { received.text.hasSuffix("bad\n") }
        #expect(
            received.text.hasPrefix("HTTP/1.1 400 Bad Request\r\n") && received.text.contains("sec-websocket-version: 13\r\n"))
        try channel.close().wait()
        let willing = try ProxyRig([], extra: [member(group) { Saying(plain, otherwise: plain) }])
        // Behind the last piece of a stream comes the mark of its end.
        let answer = try ask(willing, Self.upgrade, until: "plain\r\n0\r\n\r\n")
        #expect(answer.hasPrefix("HTTP/1.1 200 OK\r\n") && answer.ranges(of: "HTTP/1.1").count == 1)
    }

    private static let upgrade =
        "GET /v3/watch HTTP/1.1\r\nhost: x\r\nconnection: Upgrade\r\nupgrade: websocket\r\nsec-websocket-key: k\r\n\r\n"

    /// A member that the test plays with a handler of its own.
    private func member(
        _ group: any EventLoopGroup, _ make: @escaping @Sendable () -> any ChannelInboundHandler & Sendable
    ) throws -> Int {
        let channel = try ServerBootstrap(group: group).childChannelInitializer { $0.pipeline.addHandler(make()) }
            .bind(host: "127.0.0.1", port: 0).wait()
        return channel.localAddress?.port ?? 0
    }

    /// A client whose upgrade has been answered by a member that sends back what it gets, in capitals.
    private func upgraded(_ rig: ProxyRig) throws -> (any Channel, Received) {
        let (channel, received) = try connect(to: rig.target.address)
        try channel.writeAndFlush(ByteBuffer(string: Self.upgrade)).wait()
        try rig.waitUntil("the head comes back") { received.text.hasSuffix("UPGRADE: WEBSOCKET\r\n\r\n") }
        return (channel, received)
    }

    @Test func anUpgradeJoinsClientAndMemberByteByByte() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let rig = try ProxyRig([], extra: [member(group) { Shouting() }])
        let (channel, received) = try upgraded(rig)
        #expect(received.text.contains("CONNECTION: UPGRADE\r\n"))
        #expect(received.text.contains("UPGRADE: WEBSOCKET\r\n"))
        let long = String(repeating: "abcdefgh", count: 100_000)
        try channel.writeAndFlush(ByteBuffer(string: long + "end")).wait()
        try rig.waitUntil("all of it comes back") { received.text.hasSuffix("END") }
        let isWhole = received.text.hasSuffix(long.uppercased() + "END")
        #expect(isWhole)
        // The member's end is the client's.
        try channel.writeAndFlush(ByteBuffer(string: "\0")).wait()
        try rig.waitUntil("the end") { !channel.isActive }
    }

    /// One that refuses connections, one that swallows them, and a member.
    @Test func anUpgradeThatReachedNobodyGoesToAnother() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let silent = SilentEndpoint()
        let rig = try ProxyRig([nil], extra: [silent.port, member(group) { Shouting() }]) {
            $0.http2.connectTimeout = .milliseconds(100)
        }
        for _ in 0..<4 {
            let (channel, _) = try upgraded(rig)
            try channel.close().wait()
        }
    }

    @Test func anUpgradeThatWaitsForAnEndpointThatIsLeftGoesToAnother() throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let silent = SilentEndpoint()
        let rig = try ProxyRig([], extra: [silent.port, member(group) { Shouting() }])
        // Both are chosen in turn.
        let clients = try (0..<2).map { _ in try connect(to: rig.target.address) }
        for (channel, _) in clients { try channel.writeAndFlush(ByteBuffer(string: Self.upgrade)).wait() }
        try rig.waitUntil("one is answered") { clients.contains { !$0.1.text.isEmpty } }
        // Repeated, because the second request may not have arrived yet.
        try rig.waitUntil("both are answered") {
            try rig.leave(0, .unreachable)
            return clients.allSatisfy { $0.1.text.contains("UPGRADE: WEBSOCKET\r\n") }
        }
    }

    @Test func anUpgradeThatNobodyTakesIsAnswered() throws {
        let silent = SilentEndpoint()
        let rig = try ProxyRig([], extra: [silent.port])
        let (channel, received) = try connect(to: rig.target.address)
        try channel.writeAndFlush(ByteBuffer(string: Self.upgrade)).wait()
        try rig.settle()
        #expect(received.text.isEmpty)
        try rig.drainProxy()
        try rig.waitUntil("an answer") { received.text.hasSuffix("quorate proxy: shutting down\n") }
        #expect(received.text.hasPrefix("HTTP/1.1 503 "))
    }

    /// What a client and a member say to each other is theirs: it can only be ended.
    @Test(arguments: [LeaveReason.hung, .failing, nil])
    func aTunnelEndsWithItsEndpointAndWithTheProxy(reason: LeaveReason?) throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let rig = try ProxyRig([], extra: [member(group) { Shouting() }])
        let (channel, _) = try upgraded(rig)
        if let reason { try rig.leave(0, reason) } else { try rig.drainProxy() }
        try rig.waitUntil("the end") { !channel.isActive }
    }

    // MARK: Long polls

    /// Its client is told by the connection's end, asks again, and comes to a better member.
    @Test(arguments: ["/v2/keys/a?wait=true", "/v3/watch"], [LeaveReason.hung, .failing, nil])
    func aLongPollBreaksOffWithItsEndpointAndWithTheProxy(target: String, reason: LeaveReason?) throws {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        defer { try? group.syncShutdownGracefully() }
        let rig = try ProxyRig([], extra: [member(group) { Promising() }])
        let (channel, received) = try connect(to: rig.target.address)
        try channel.writeAndFlush(ByteBuffer(string: "GET \(target) HTTP/1.1\r\nhost: x\r\n\r\n")).wait()
        try rig.waitUntil("the head") { received.text.hasPrefix("HTTP/1.1 200 OK\r\n") }
        if let reason { try rig.leave(0, reason) } else { try rig.drainProxy() }
        try rig.waitUntil("the end") { !channel.isActive }
        // No last chunk: it is not whole.
        #expect(!received.text.hasSuffix("0\r\n\r\n"))
    }
}
