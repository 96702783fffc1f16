import Bytes
import HTTP
import Host
import NIOCore
import NIOPosix
import Polling
import Raft
import Records
import Simulation
import Synchronization
import Testing

@testable import PeerTransport

/// Whatever arrives: a message, a refusal, or the end of one connection. Each test prints its seed, and runs again with `HOSTILE_SEED`.
@Suite(.serialized) struct HostileBytesTests {
    // MARK: Messages

    private static func message(_ random: inout SeededRandom) -> Message {
        let kinds: [MessageKind] = [
            .append, .heartbeat, .vote, .preVote, .voteResponse, .preVoteResponse, .appendResponse, .heartbeatResponse, .proposal,
            .readIndex, .readIndexResponse, .transferLeader, .timeoutNow, .snapshot,
        ]
        var message = Message(kind: random.pick(kinds), to: 1, from: random.pick([0, 1, 2, 3, .max]), term: random.number())
        (message.logTerm, message.index, message.commit) = (random.number(), random.number(), random.number())
        (message.reject, message.rejectHint) = (random.chance(3), random.number())
        let first = random.chance(3) ? random.number() : message.index &+ 1
        message.entries = (0..<random.below(4)).map { place in
            Entry(
                term: random.chance(2) ? message.term : random.number(), index: first &+ UInt64(place),
                kind: random.pick([.normal, .configurationChange, .configurationChangeV2]),
                data: (0..<random.below(20)).map { _ in random.byte() })
        }
        if message.kind == .snapshot || random.chance(10) {
            message.snapshot = Snapshot(
                index: random.number(), term: random.number(), confState: ConfState(voters: [1, 2, random.number()]))
        }
        message.context = (0..<random.below(12)).map { _ in random.byte() }
        return message
    }

    @Test(arguments: StreamKind.allCases) func damagedStreamsEndInAnErrorOrInMessages(_ kind: StreamKind) {
        var random = SeededRandom("streams")
        for _ in 0..<1_500 {
            var encoder = StreamEncoder(kind)
            var writer = ByteWriter()
            for _ in 0...random.below(4) { encoder.encode(Self.message(&random), to: &writer) }
            encoder.encodeLinkHeartbeat(to: &writer)
            let bytes = random.damaged(writer.array())
            var decoder = StreamDecoder(kind, local: 1, remote: 2, limit: 1 << 20)
            var (messages, rest): ([Message], [UInt8]) = ([], [])
            do {
                var place = 0
                while place < bytes.count {
                    let end = min(bytes.count, place + 1 + random.below(200))
                    rest += bytes[place..<end]
                    place = end
                    let used = try rest.withUnsafeBytes { try decoder.decode($0, into: &messages) }
                    #expect(used <= rest.count)
                    rest.removeFirst(used)
                }
            } catch { continue }
        }
    }

    /// A member believes what others say of terms and places; that may stop it with an error, and nothing else.
    @Test func anyMessageIsTakenOrRefused() throws {
        var random = SeededRandom("raft")
        for round in 0..<60 {
            var configuration = RaftConfiguration(id: 1, seed: UInt64(round))
            configuration.preVote = random.chance(2)
            let voters: [MemberID] = random.chance(2) ? [1] : [1, 2, 3]
            let entries = (1...5).map { Entry(term: 1, index: $0) }
            var now = Instant.milliseconds(1_000)
            var node = try RaftNode(
                configuration: configuration,
                restoring: PersistedState(
                    hardState: HardState(term: 1, commit: 5), confState: ConfState(voters: voters), entries: entries, applied: 5),
                now: now)
            do {
                for _ in 0..<200 {
                    now = now + .milliseconds(Int64(random.below(400)))
                    if random.chance(10) { node.campaign(now: now) } else { node.wake(now) }
                    var message = Self.message(&random)
                    // Mostly near what the member knows, where more than the first check is passed.
                    if random.chance(2) { message.term = node.status.term &+ UInt64(random.below(2)) }
                    if random.chance(2) { message.index = UInt64(random.below(8)) }
                    let decoded = try Message(decoding: message.encoded())
                    try node.step(decoded, now: now)
                    let effects = node.takeEffects()
                    if effects.mustSync { node.persisted(through: effects.batch, now: now) }
                    if let snapshot = effects.snapshot { node.applied(through: snapshot.index) }
                    if let last = effects.committed.last { node.applied(through: last.index) }
                }
            } catch is RaftError { continue }
        }
    }

    // MARK: Requests

    @Test func damagedRequestsEndNothing() throws {
        var random = SeededRandom("requests")
        let member = try TestMember(1)
        defer { member.stop() }
        member.transport.update(members: [member.asPeer, PeerMember(id: 2, urls: ["http://127.0.0.1:1"])], removed: [3])
        let settings = PeerSettings(
            localID: 2, clusterID: 0xc1, advertisedURLs: ["http://127.0.0.1:1"], serverVersion: .init(3, 5, 30))
        for _ in 0..<scaled(80, long: 250) {
            let path = random.pick([
                "/raft", "/raft/snapshot", "/raft/stream/message/2", "/raft/stream/msgapp/2", "/raft/probing",
            ])
            var writer = ByteWriter()
            var encoder = StreamEncoder(.message)
            let message = Self.message(&random)
            if path == "/raft/snapshot" { encoder.encode(message, to: &writer) } else { writer.append(message.encoded()) }
            var request = PeerRequest(
                random.chance(8) ? "GET" : "POST", url: member.url + (random.chance(4) ? random.damaged(path) : path),
                fields: settings.requestFields + [HTTPField("X-Raft-To", "1")], timeout: .milliseconds(300))
            if path.contains("stream") { request.method = "GET" } else { request.body = random.damaged(writer.array()) }
            if random.chance(3) {
                let place = random.below(request.fields.count)
                request.fields[place].value = random.damaged(request.fields[place].value)
            }
            // An answer, or none: a stream goes on.
            _ = try? member.client.request(request).wait()
        }
        #expect(try member.client.request(PeerRequest("GET", url: member.url + "/members")).wait().status == 200)
    }

    /// What a peer answers is believed no more than what it asks.
    @Test func damagedAnswersEndNothing() throws {
        var random = SeededRandom("answers")
        let answer = "HTTP/1.1 200 OK\r\nX-Server-Version: 3.5.30\r\nContent-Length: 5\r\nConnection: keep-alive\r\n\r\nhello"
        let answers = (0..<250).map { _ in random.damaged(Array(answer.utf8)) }
        let group = PollingEventLoopGroup()
        defer { try? group.syncShutdownGracefully() }
        let turn = Mutex(0)
        let listener = try ServerBootstrap(group: MultiThreadedEventLoopGroup.singleton).childChannelInitializer { channel in
            let number = turn.withLock { turn in
                turn += 1
                return turn - 1
            }
            let bytes = number < answers.count ? answers[number] : Array(answer.utf8)
            return channel.pipeline.addHandler(Parrot(bytes))
        }.bind(host: "127.0.0.1", port: 0).wait()
        let client = PeerHTTPClient(eventLoop: group.next())
        let url = "http://127.0.0.1:\(listener.localAddress?.port ?? 0)/"
        for _ in answers { _ = try? client.request(PeerRequest("GET", url: url, timeout: .milliseconds(200))).wait() }
        var status = 0
        while status != 200 { status = (try? client.request(PeerRequest("GET", url: url)).wait().status) ?? 0 }
        client.close()
        try listener.close().wait()
    }

    @Test func anyTextIsAnAddressOrNone() {
        var random = SeededRandom("addresses")
        let good = ["http://10.0.0.1:2380", "https://[::1]:2380/path", "unix:///run/x", "unixs://a:1", "http://a"]
        for _ in 0..<5_000 {
            let text = random.damaged(random.pick(good))
            guard let url = PeerURL(text) else { continue }
            #expect(!url.authority.isEmpty && url.description.hasSuffix(url.authority))
            _ = (url.serverName, url.address.description)
        }
    }
}

/// Says the same whatever it hears, and hangs up.
private final class Parrot: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    private let answer: [UInt8]
    init(_ answer: [UInt8]) { self.answer = answer }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.writeAndFlush(NIOAny(ByteBuffer(bytes: answer)), promise: nil)
        context.close(promise: nil)
    }
}
