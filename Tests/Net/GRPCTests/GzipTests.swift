import CZlib
import HTTPTestKit
import Simulation
import Testing

@testable import GRPC

/// Messages of clients that compress them, answered as etcd 3.5.30 does.
@Suite struct GzipTests {
    private let path = "/test.Echo/Call"

    static func packed(_ bytes: [UInt8]) -> [UInt8] {
        var stream = z_stream()
        deflateInit2_(
            &stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY, ZLIB_VERSION,
            CInt(MemoryLayout<z_stream>.size))
        defer { deflateEnd(&stream) }
        var (input, output) = (bytes, [UInt8](repeating: 0, count: bytes.count + 200))
        let count = input.withUnsafeMutableBufferPointer { input in
            output.withUnsafeMutableBufferPointer { output in
                (stream.next_in, stream.avail_in) = (input.baseAddress, CUnsignedInt(input.count))
                (stream.next_out, stream.avail_out) = (output.baseAddress, CUnsignedInt(output.count))
                #expect(deflate(&stream, Z_FINISH) == Z_STREAM_END)
                return output.count - Int(stream.avail_out)
            }
        }
        return Array(output[..<count])
    }

    private func call(_ test: GRPCTestConnection, _ message: [UInt8], flag: UInt8 = 1, _ encoding: String = "gzip")
        -> TestResponse
    {
        let fields = [("content-type", "application/grpc"), ("grpc-encoding", encoding)]
        let id = test.client.request("POST", path, fields, body: framed(message, flag: flag))
        test.exchange()
        return test.response(id)
    }

    @Test func compressedMessagesAreUnpacked() throws {
        let service = ScriptedService.unary()
        let test = try GRPCTestConnection(service, client: HTTP2TestClient(window: 4 << 20))
        for length in [0, 1, 1_000, 16_384, 100_000, 2 << 20] {
            let message = (0..<length).map { UInt8(truncatingIfNeeded: $0 >> 3) }
            #expect(call(test, Self.packed(message)).messages == [message])
            #expect(service.messages.last == message)
        }
        // One that is not compressed may come all the same, and one in several parts.
        #expect(call(test, [1, 2], flag: 0).messages == [[1, 2]])
        #expect(call(test, Self.packed([1]) + Self.packed([]) + Self.packed([2])).messages == [[1, 2]])
    }

    /// What comes out counts, and no more than that is unpacked.
    @Test func theLimitHoldsForWhatComesOut() throws {
        let service = ScriptedService.unary()
        let test = try GRPCTestConnection(service, maximumMessageBytes: 10_000)
        #expect(call(test, Self.packed([UInt8](repeating: 0, count: 10_000))).grpcStatus == 0)
        for length in [10_001, 8 << 20] {
            let response = call(test, Self.packed([UInt8](repeating: 0, count: length)))
            #expect(response.grpcStatus == 8)
            #expect(response.grpcMessage == "grpc: received message after decompression larger than max 10000")
        }
        #expect(service.messages.count == 1)
        #expect(test.counters.read(.messagesTooLarge) == 2)
    }

    @Test func whatIsNoGzipIsRefused() throws {
        let test = try GRPCTestConnection(.unary())
        let good = Self.packed([UInt8]("a message that is long enough".utf8))
        var wrongSum = good
        wrongSum[good.count - 6] ^= 1
        let expected: [([UInt8], String)] = [
            ([], "grpc: failed to decompress the message: EOF"),
            (Array("notgzip".utf8), "grpc: failed to decompress the message: unexpected EOF"),
            (Array("no gzip at all".utf8), "grpc: failed to decompress the message: gzip: invalid header"),
            (Array(good.dropLast(12)), "grpc: failed to read decompressed data: unexpected EOF"),
            (good + Array("garbage".utf8), "grpc: failed to read decompressed data: unexpected EOF"),
            (wrongSum, "grpc: failed to read decompressed data: gzip: invalid checksum"),
        ]
        for (message, text) in expected {
            let response = call(test, message)
            #expect(response.grpcStatus == 13)
            #expect(response.grpcMessage == text)
        }
        #expect(test.connection.isOpen)
    }

    @Test func otherEncodingsAreNotInstalled() throws {
        let test = try GRPCTestConnection(.unary())
        for encoding in ["deflate", "br", "GZIP", "gzip, identity"] {
            let response = call(test, [1], flag: 0, encoding)
            #expect(response.grpcStatus == 12)
            #expect(response.grpcMessage == #"grpc: Decompressor is not installed for grpc-encoding "\#(encoding)""#)
        }
        #expect(call(test, [1], flag: 0, "identity").grpcStatus == 0)
        #expect(call(test, [1], flag: 1, "identity").grpcMessage == "grpc: compressed flag set with identity or empty encoding")
    }

    /// Whatever a message holds, its call ends, and the connection goes on.
    @Test(arguments: 0..<scaled(3, long: 20))
    func anyMessageIsSurvived(seed: UInt64) throws {
        var state = seed &* 0x9e37_79b9_7f4a_7c15 | 1
        func below(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int((state >> 33) % UInt64(bound))
        }
        let test = try GRPCTestConnection(.unary(), maximumMessageBytes: 50_000)
        for _ in 0..<40 {
            var body = framed(Self.packed((0..<below(60_000)).map { UInt8(truncatingIfNeeded: $0 >> 5) }), flag: 1)
            for _ in 0..<below(4) where !body.isEmpty {
                switch below(3) {
                case 0: body[below(min(body.count, 30))] ^= UInt8(1 << below(8))
                case 1: body[below(body.count)] = UInt8(below(256))
                default: body.removeLast(below(body.count))
                }
            }
            let fields = [("content-type", "application/grpc"), ("grpc-encoding", below(5) == 0 ? "identity" : "gzip")]
            let id = test.client.request("POST", path, fields, body: body)
            test.exchange()
            #expect(test.response(id).grpcStatus != nil, "seed \(seed)")
        }
        #expect(test.connection.isOpen)
        #expect(test.counters.read(.callsOpen) == 0)
    }
}
