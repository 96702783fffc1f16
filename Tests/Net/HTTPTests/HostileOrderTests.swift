import HTTPTestKit
import NIOCore
import Simulation
import Testing

@testable import HTTP

/// Both sessions against each other in memory, with everything that may happen on a connection in any order: frames that were changed, left out,
/// repeated or never asked for, in pieces of any size; windows of zero, settings that change, resets, writes after the end, sockets that are full.
@Suite struct HostileOrderTests {
    /// Without changed frames whatever ends well has arrived whole.
    @Test(arguments: 0..<scaled(15, long: 50))
    func anyOrderIsSurvived(seed: UInt64) throws {
        let play = try HostilePlay(seed: seed, changesFrames: seed % 2 == 1)
        for _ in 0..<120 where play.link.channel.isActive && play.link.server?.isOpen == true { play.step() }
        play.end()
        #expect(play.client.allSatisfy { $0.receiver.closed.count == 1 }, "seed \(seed)")
        #expect(play.sink.closed.count == play.server.began, "seed \(seed)")
        #expect(play.link.server?.count(.streamsOpen) == 0, "seed \(seed)")
        guard seed % 2 == 0 else { return }
        for call in play.client where call.receiver.closed == [.finished] {
            #expect(call.receiver.body == HostilePlay.body(call.receiver.body.count), "seed \(seed)")
        }
    }
}

private final class HostilePlay {
    struct Call {
        var stream: HTTP2ClientStream
        var receiver: RecordingReceiver
    }

    /// What the scripted server knows.
    final class Server {
        var began = 0
        var streams: [(stream: HTTP2Stream, written: Int)] = []
    }

    let link: ClientLink
    let sink = ScriptedSink()
    let server = Server()
    private(set) var client: [Call] = []
    private var random: SplitMix
    private let changesFrames: Bool
    private var toServer: [UInt8] = []
    private var toClient: [UInt8] = []

    init(seed: UInt64, changesFrames: Bool) throws {
        random = SplitMix(seed: seed)
        self.changesFrames = changesFrames
        link = try ClientLink(sink) { client, server in
            client.streamOutputHigh = 40_000
            client.streamOutputLow = 10_000
            client.maximumWaitingStreams = 20
            server.http2.maximumConcurrentStreams = 12
            server.http2.streamOutputHigh = 50_000
            server.http2.connectionOutputHold = 200_000
            server.http2.maximumHeaderListBytes = 20_000
        }
        sink.began = { [server] stream in
            server.began += 1
            server.streams.append((stream, 0))
        }
        sink.drained = { [unowned self] stream in if chance(2) { answer(stream) } }
        sink.ended = { [unowned self] stream in if chance(2) { answer(stream) } }
        sink.body = { [unowned self] stream, bytes in
            if !chance(5) { stream.credit(bytes.count) }
            if chance(10) { stream.holdInput() }
        }
    }

    /// Repeats itself every 256 bytes.
    private static let pattern = (0..<65_536).map { UInt8(truncatingIfNeeded: $0 &* 7) }

    /// The bytes of every body from `start` on.
    static func body(_ length: Int, from start: Int = 0) -> [UInt8] {
        var bytes: [UInt8] = []
        while bytes.count < length {
            let at = (start + bytes.count) % pattern.count
            bytes += pattern[at..<min(pattern.count, at + length - bytes.count)]
        }
        return bytes
    }

    private func below(_ bound: Int) -> Int { Int(random.next() % UInt64(bound)) }
    private func chance(_ one: Int) -> Bool { below(one) == 0 }
    private func length() -> Int { [0, 1, 100, 5_000, 16_384, 33_000, 65_390 + below(60)][below(7)] }

    func step() {
        switch below(12) {
        case 0, 1: open()
        case 2: if let call = pick(client) { call.stream.write(HostilePlay.body(length())) }
        case 3: pick(client)?.stream.end()
        case 4: pick(client).map { chance(3) ? $0.stream.reset(HTTP2ErrorCode.cancel) : $0.stream.credit(below(40_000)) }
        case 5, 6: if let (stream, _) = pick(server.streams) { answer(stream) }
        case 7:
            if let (stream, _) = pick(server.streams) { end(stream) }
            // Nobody holds these any more, and they serve other requests.
            if chance(2) { server.streams.removeAll { !$0.stream.isOpen } }
        case 8: setWritable(chance(2))
        case 9: link.server?.advance(by: .milliseconds(below(400)))
        default: carry()
        }
    }

    private func pick<Element>(_ list: [Element]) -> Element? { list.isEmpty ? nil : list[below(list.count)] }

    private func open() {
        let receiver = RecordingReceiver()
        receiver.credits = !chance(4)
        let long = String(repeating: "h", count: chance(6) ? below(100_000) : below(50))
        let stream = link.connection.open(receiver) { head in
            for (name, value) in [
                (":method", "POST"), (":scheme", "http"), (":path", "/"), (":authority", "a"), ("x-long", long),
            ] {
                head.append(HTTPField(name, value))
            }
        }
        if let stream { client.append(Call(stream: stream, receiver: receiver)) }
    }

    /// Some more of the body, which is the same whatever pieces it comes in.
    private func answer(_ stream: HTTP2Stream) {
        guard let index = server.streams.firstIndex(where: { $0.stream === stream }) else { return }
        stream.begin(chance(2) ? [HTTPField(":status", "200")] : [HTTPField(":status", "200"), HTTPField("x", "y")])
        guard stream.acceptsOutput else { return }
        let (from, count) = (server.streams[index].written, length())
        stream.write { $0.append(HostilePlay.body(count, from: from)) }
        server.streams[index].written += count
    }

    private func end(_ stream: HTTP2Stream) {
        switch below(6) {
        case 0: stream.end()
        case 1: stream.end(trailers: ScriptedSink.trailers)
        case 2: stream.end(trailers: [HTTPField("note", String(repeating: "n", count: below(20_000)))])
        // Longer than what is sent at all.
        case 3: stream.end(trailers: [HTTPField("note", String(repeating: "n", count: HTTP2Limits.longestHeaderBlockSent))])
        case 4: stream.reset(HTTP2ErrorCode.cancel)
        default: stream.takeBackOutput()
        }
    }

    private func setWritable(_ isWritable: Bool) {
        for channel in [link.channel, link.server?.channel].compactMap({ $0 }) where channel.isActive {
            channel.isWritable = isWritable
            channel.pipeline.fireChannelWritabilityChanged()
        }
    }

    // MARK: On the wire

    private func carry() {
        toServer += link.takeOutput()
        toClient += link.server?.takeOutput() ?? []
        deliver(&toServer) { link.server?.send($0) }
        deliver(&toClient) { link.send($0) }
    }

    /// Hands on the bytes in pieces, with other frames between and within them if frames are changed.
    private func deliver(_ bytes: inout [UInt8], _ send: ([UInt8]) -> Void) {
        if changesFrames, !bytes.isEmpty, chance(6) {
            switch below(4) {
            case 0: bytes[below(bytes.count)] ^= UInt8(1 << below(8))
            case 1: bytes.removeLast(below(min(bytes.count, 30)))
            default: break
            }
        }
        var at = 0
        while at < bytes.count {
            let count = min(bytes.count - at, chance(3) ? 1 + below(40) : chance(2) ? 1 + below(30_000) : bytes.count)
            send(Array(bytes[at..<at + count]))
            at += count
            if chance(20) { break }
        }
        bytes.removeFirst(at)
        if changesFrames, bytes.isEmpty, chance(2) { send(unexpectedFrame()) }
    }

    private func number(_ value: Int) -> [UInt8] {
        withUnsafeBytes(of: UInt32(truncatingIfNeeded: value).bigEndian) { Array($0) }
    }

    private func unexpectedFrame() -> [UInt8] {
        let stream = UInt32(below(30))
        let noise = (0..<below(40)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
        switch below(10) {
        case 0, 1, 2:
            // Header table, open streams, window, frames, header list.
            let setting = [1, 3, 4, 5, 6][below(5)]
            let value = [0, 1, 4_096, 16_384, 65_535, 1 << 20, Int(Int32.max)][below(7)]
            return frame(FrameType.settings, [0, UInt8(setting)] + number(value))
        case 3:
            return frame(FrameType.windowUpdate, stream: chance(2) ? 0 : stream, number([1, 70_000, Int(Int32.max)][below(3)]))
        case 4: return frame(FrameType.reset, stream: stream, number(below(14)))
        case 5: return frame(FrameType.ping, flags: UInt8(below(2)), [UInt8](repeating: 1, count: 8))
        case 6:
            return frame(FrameType.headers, flags: UInt8(below(64)), stream: stream, chance(2) ? getHeaderBlock : [0x88] + noise)
        case 7: return frame(7, number(below(30)) + number(below(14)))
        case 8: return frame(FrameType.data, flags: UInt8(below(2)), stream: stream, noise)
        default: return frame(UInt8(below(12)), flags: UInt8(truncatingIfNeeded: random.next()), stream: stream, noise)
        }
    }

    /// One side goes away, with whatever is under way.
    func end() {
        setWritable(true)
        carry()
        link.lose()
        link.server?.lose()
    }
}

extension HTTP2ClientStream {
    fileprivate func write(_ bytes: [UInt8]) { bytes.withUnsafeBytes { write($0) } }
}
