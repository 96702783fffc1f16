import HTTPTestKit
import NIOCore
import Testing

@testable import HTTP

/// Frames leave in a buffer of fixed size. Wherever it ends, within a DATA frame, within the trailers behind it or within another stream's
/// answer, everything arrives once and in order.
@Suite struct FrameSizeTests {
    /// The end of a body that fills three frames and most of a fourth comes so close to the end of the buffer that its trailers do not fit.
    private static let aroundTheBuffer = Array(LoopOutput.scratchBytes - 200...LoopOutput.scratchBytes + 20)

    /// Doubles one period, because a loop over all bytes is slow in a debug build.
    private func body(_ length: Int) -> [UInt8] {
        var bytes = (0..<256).map { UInt8(truncatingIfNeeded: $0 &* 7) }
        while bytes.count < length { bytes += bytes }
        return Array(bytes.prefix(length))
    }

    /// All windows are wider than the buffer, so that only the buffer ends what goes out at once.
    private func connect(_ sink: ScriptedSink) throws -> TestConnection {
        let client = HTTP2TestClient(window: 1 << 20)
        client.widenConnection(to: 1 << 20)
        let connection = try TestConnection(client: client) { _ in ServerApplication(http2: sink, http1: nil) }
        connection.exchange()
        return connection
    }

    @Test func answersThatEndNearTheEndOfTheBufferArriveWhole() throws {
        let sink = ScriptedSink()
        let connection = try connect(sink)
        for length in Self.aroundTheBuffer {
            let expected = body(length)
            sink.ended = { $0.answer(expected) }
            let id = connection.client.request("GET", "/")
            connection.exchange()
            let response = try #require(connection.client.responses[id])
            #expect(response.body == expected, "\(length) bytes")
            #expect(response.trailer("result") == "fine", "\(length) bytes")
            #expect(response.closeCode == 0, "\(length) bytes")
        }
        #expect(connection.isOpen)
    }

    /// Header fields of several kilobytes follow a body.
    @Test(arguments: [1, 3]) func longTrailersArriveWhole(requestsAtOnce: Int) throws {
        let sink = ScriptedSink()
        let connection = try connect(sink)
        let note = String(repeating: "n", count: 15_000)
        for length in stride(from: 33_000, through: 66_000, by: 977) {
            let expected = body(length)
            sink.ended = { stream in
                stream.begin([HTTPField(":status", "200"), HTTPField("x-note", note)])
                stream.write { $0.append(expected) }
                stream.end(trailers: [HTTPField("x-note", note), HTTPField("result", "fine")])
            }
            let ids = (0..<requestsAtOnce).map { _ in connection.client.request("GET", "/") }
            connection.exchange()
            for id in ids {
                let response = try #require(connection.client.responses[id])
                #expect(response.body == expected, "\(length) bytes")
                #expect(response.header("x-note") == note, "\(length) bytes")
                #expect(response.trailer("result") == "fine", "\(length) bytes")
            }
        }
    }

    /// What a frame has left over when the socket is full goes out when there is room again, also when it is the connection's last.
    @Test func theRestOfAFrameWaitsForTheSocket() throws {
        var buffer = [UInt8](repeating: 0, count: 40)
        var frames = FrameBuffer()
        let left = buffer.withUnsafeMutableBytes { room in
            frames.borrow(room)
            (0..<100).map { UInt8($0) }.withUnsafeBytes { frames.put($0) }
            return frames.giveBack()
        }
        #expect(left == 0)
        #expect(buffer == (0..<40).map { UInt8($0) })
        #expect(frames.waitingBytes == 60)
        #expect(!frames.hasRoom)
        var rest: [UInt8] = []
        while frames.waitingBytes > 0 {
            let left = buffer.withUnsafeMutableBytes { room in
                frames.borrow(room)
                return frames.giveBack()
            }
            rest += buffer.dropLast(left)
        }
        #expect(rest == (40..<100).map { UInt8($0) })
    }

    @Test func requestsThatEndNearTheEndOfTheBufferArriveWhole() throws {
        let sink = ScriptedSink()
        var received: [Int32: [UInt8]] = [:]
        sink.body = { stream, bytes in
            received[stream.id, default: []] += Array(bytes)
            stream.credit(bytes.count)
        }
        sink.ended = { $0.answer([1]) }
        let link = try ClientLink(sink) { client, _ in
            client.streamOutputHigh = 1 << 20
        }
        for length in stride(from: LoopOutput.scratchBytes - 200, through: LoopOutput.scratchBytes + 20, by: 3) {
            received = [:]
            let expected = body(length)
            let receivers = [RecordingReceiver(), RecordingReceiver(), RecordingReceiver()]
            for receiver in receivers {
                let stream = try #require(link.get(receiver, ends: false))
                expected.withUnsafeBytes { stream.write($0) }
                stream.end()
            }
            link.exchange()
            #expect(received.count == 3)
            #expect(received.values.allSatisfy { $0 == expected }, "\(length) bytes")
            #expect(receivers.allSatisfy { $0.closed == [.finished] }, "\(length) bytes")
        }
    }
}
