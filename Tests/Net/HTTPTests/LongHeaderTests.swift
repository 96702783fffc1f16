import HTTPTestKit
import Simulation
import Testing

@testable import HTTP

/// Header fields of any length cost their request, and nobody else anything.
@Suite struct LongHeaderTests {
    private func connect(_ sink: ScriptedSink, limit: Int = 64 << 10) throws -> TestConnection {
        var configuration = ServerConfiguration()
        configuration.http2.maximumHeaderListBytes = limit
        return try TestConnection(configuration, client: HTTP2TestClient(longestHeaderBlock: 32 << 20)) { _ in
            ServerApplication(http2: sink, http1: nil)
        }
    }

    /// Up to 10 MB, which etcd takes: as one field or as many.
    @Test(arguments: [66_000, 100_000, 180_000, scaled(1_000_000, long: 10_000_000)], [1, 1_000])
    func aRequestWithTooManyFieldsIsRefusedAlone(length: Int, fields: Int) throws {
        let sink = ScriptedSink.answering([1])
        sink.keepsStreams = true
        let connection = try connect(sink)
        let open = connection.client.request("POST", "/open", body: [], ends: false)
        connection.exchange()
        let long = (0..<fields).map { ("x-\($0)", String(repeating: "v", count: length / fields)) }
        let call = connection.client.call("/a.B/C", [[1]], long)
        let lateType = connection.client.request("POST", "/a.B/C", long + [("content-type", "application/grpc+proto")], body: [1])
        let page = connection.client.request("GET", "/page", long)
        connection.exchange()
        for id in [call, lateType] {
            let response = try #require(connection.client.responses[id])
            #expect(response.status == "200")
            #expect(response.grpcStatus == 8)
            #expect(response.grpcMessage == "grpc: received metadata larger than max (65536 bytes)")
            #expect(response.closeCode == 0)
        }
        #expect(connection.client.responses[page]?.status == "431")
        #expect(connection.count(.headerListsTooLarge) == 3)
        // The others go on, and both sides agree on what the table of fields holds.
        connection.client.send([], on: open, ends: true)
        let after = (0..<5).map { _ in connection.client.request("GET", "/after", [("x-some", "thing"), ("x-0", "short")]) }
        connection.exchange()
        #expect(connection.client.responses[open]?.body == [1])
        for id in after {
            #expect(connection.client.responses[id]?.body == [1])
            #expect(sink.streams[id]?.isOpen == false)
        }
        #expect(connection.client.goAways.isEmpty)
    }

    @Test func fieldsWithinTheLimitArriveWhateverTheirFramesAre() throws {
        let sink = ScriptedSink()
        var heads: [[String]] = []
        sink.ended = { stream in
            var head: [String] = []
            stream.head.forEach { head.append(String(decoding: $0, as: UTF8.self) + "=" + String(decoding: $1, as: UTF8.self)) }
            heads.append(head)
            stream.answer([1])
        }
        let connection = try connect(sink, limit: 1 << 20)
        var sent: [[String]] = []
        for length in [10, 16_000, 16_384, 17_000, 40_000, 65_000] {
            let fields = [("x-long", String(repeating: "7", count: length)), ("x-\(length)", "b"), ("x-some", "thing")]
            _ = connection.client.request("GET", "/", fields)
            let pseudo = [":method=GET", ":scheme=http", ":authority=localhost", ":path=/"]
            sent.append(pseudo + fields.map { "\($0.0)=\($0.1)" })
            let bytes = connection.client.output()
            // The pieces end everywhere within the headers of frames.
            var at = 0
            while at < bytes.count {
                let count = min([1, 3, 8, 9, 10, 4_000][(at + length) % 6], bytes.count - at)
                connection.send(Array(bytes[at..<at + count]))
                at += count
            }
        }
        #expect(heads == sent)
        #expect(connection.isOpen)
    }

    /// etcdctl 3.4 sends a URL as authority. What it says later by numbers of the table means the same on both sides.
    @Test(
        arguments: ["http://10.0.8.1:2379", "#initially=[http://a:1;http://b:2]", String(repeating: "/", count: 200)],
        [1, 7, 9, 4_000])
    func anAuthorityMayBeAURL(authority: String, piece: Int) throws {
        let connection = try connect(ScriptedSink.answering([1]))
        connection.client.authority = authority
        for number in 0..<3 {
            let id = connection.client.request("GET", "/\(number)", [("x-some", "thing"), ("x-\(number)", "http://a/b")])
            let bytes = connection.client.output()
            for at in stride(from: 0, to: bytes.count, by: piece) {
                connection.send(Array(bytes[at..<min(at + piece, bytes.count)]))
            }
            connection.exchange()
            #expect(connection.client.responses[id]?.body == [1], "\(number)")
        }
        connection.client.authority = "localhost"
        let id = connection.client.request("GET", "/", [("x-some", "thing")])
        connection.exchange()
        #expect(connection.client.responses[id]?.body == [1])
        #expect(connection.client.goAways.isEmpty && connection.isOpen)
    }

    /// A field that is too long for the table empties it, though it is passed over.
    @Test(arguments: [false, true])
    func aFieldThatIsCutEmptiesTheTable(asksForWhatWasThere: Bool) throws {
        let sink = ScriptedSink()
        var seen: [String] = []
        sink.began = { stream in
            seen += [stream.head.firstString("a"), stream.head.firstString("c")].compactMap { $0 }
            stream.answer([])
        }
        let connection = try connect(sink)
        let pseudo: [UInt8] = [0x82, 0x86, 0x84, 0x01, 0x01, 0x61]
        connection.send(clientPreface + frame(FrameType.headers, flags: 5, stream: 1, pseudo + [0x40, 1, 0x61, 1, 0x62]))
        connection.send(frame(FrameType.headers, flags: 5, stream: 3, pseudo + [0xbe]))
        #expect(seen == ["b", "b"])
        // A value of 70,000 bytes, to be kept in the table under the name that lies there.
        let length = 70_000 - 0x7f
        let long: [UInt8] =
            pseudo + [0x7e, 0x7f, UInt8(length & 0x7f) | 0x80, UInt8(length >> 7 & 0x7f) | 0x80, UInt8(length >> 14)]
            + [UInt8](repeating: 0x61, count: 70_000)
        connection.send(frame(FrameType.headers, flags: 1, stream: 5, Array(long[..<16_000])))
        for start in stride(from: 16_000, to: long.count, by: 16_000) {
            let end = min(start + 16_000, long.count)
            connection.send(frame(FrameType.continuation, flags: end == long.count ? 4 : 0, stream: 5, Array(long[start..<end])))
        }
        #expect(connection.count(.headerListsTooLarge) == 1)
        connection.send(frame(FrameType.headers, flags: 5, stream: 7, pseudo + [0x40, 1, 0x63, 1, 0x64]))
        connection.send(frame(FrameType.headers, flags: 5, stream: 9, pseudo + [asksForWhatWasThere ? 0xbf : 0xbe]))
        #expect(seen == ["b", "b", "d"] + (asksForWhatWasThere ? [] : ["d"]))
        _ = connection.takeOutput()
        #expect(goAway(in: connection.rawOutput)?.code == (asksForWhatWasThere ? 9 : nil))
    }

    /// What is no header block ends the connection, also where it lies behind a field that was cut.
    @Test(
        arguments: [
            // Ends within a long value; a length without end.
            [0x00, 1, 0x61, 0x7f, 0xff, 0xff, 0x7f, 0x61], [0x00, 1, 0x61, 0x7f, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1],
            [0x80],
        ] as [[UInt8]])
    func brokenBlocksEndTheConnection(block: [UInt8]) throws {
        let connection = try connect(ScriptedSink())
        connection.send(clientPreface + frame(FrameType.headers, stream: 1, Array(getHeaderBlock)))
        connection.send(frame(FrameType.continuation, flags: 4, stream: 1, block))
        _ = connection.takeOutput()
        #expect(goAway(in: connection.rawOutput)?.code == 9)
    }

    @Test func aFrameThatIsNeverCompleteIsTimed() throws {
        let connection = try connect(ScriptedSink())
        connection.send(clientPreface + frame(FrameType.headers, stream: 1, getHeaderBlock).dropLast(2))
        connection.advance(by: .seconds(9))
        #expect(connection.isOpen)
        connection.advance(by: .seconds(2))
        #expect(!connection.isOpen)
        #expect(connection.count(.headerTimeouts) == 1)
    }
}
