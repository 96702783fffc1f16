import Bytes
import CZlib

/// Unpacks messages of clients that compress them (gRPC over HTTP/2, "Message-Encoding"; RFC 1952).
public enum Gzip {
    /// What is wrong with a message, in the words of Go's packages, which clients of etcd know.
    public enum Failure: Error, Equatable {
        case tooLong
        /// Before anything was unpacked.
        case beginning(String)
        case data(String)

        public func status(limit: Int) -> GRPCStatus {
            switch self {
            case .tooLong:
                GRPCStatus(.resourceExhausted, "grpc: received message after decompression larger than max \(limit)")
            case .beginning(let reason): GRPCStatus(.internal, "grpc: failed to decompress the message: \(reason)")
            case .data(let reason): GRPCStatus(.internal, "grpc: failed to read decompressed data: \(reason)")
            }
        }
    }

    private static let headerBytes = 10
    private static let pieceBytes = 16 << 10

    /// The message, which may consist of several members behind each other. Unpacking ends as soon as there are more than `limit` bytes.
    public static func unpack(_ packed: UnsafeRawBufferPointer, atMost limit: Int) throws(Failure) -> [UInt8] {
        var unpacked = ByteWriter(capacity: min(limit, max(packed.count * 4, 512)))
        var rest = packed
        repeat {
            if let reason = Self.whyNoMember(rest) { throw rest.count == packed.count ? .beginning(reason) : .data(reason) }
            let taken = try unpackMember(rest, into: &unpacked, atMost: limit)
            rest = UnsafeRawBufferPointer(rebasing: rest[taken...])
        } while !rest.isEmpty
        return unpacked.array()
    }

    private static func whyNoMember(_ bytes: UnsafeRawBufferPointer) -> String? {
        guard bytes.count >= headerBytes else { return bytes.isEmpty ? "EOF" : "unexpected EOF" }
        return bytes.starts(with: [0x1f, 0x8b, 8]) ? nil : "gzip: invalid header"
    }

    /// Returns how many bytes the member at the front has.
    private static func unpackMember(
        _ packed: UnsafeRawBufferPointer, into unpacked: inout ByteWriter, atMost limit: Int
    ) throws(Failure) -> Int {
        // zlib remembers the stream's address, and Swift does not promise that a variable keeps one between calls.
        let stream: UnsafeMutablePointer<z_stream> = .allocate(capacity: 1)
        stream.initialize(to: z_stream())
        defer { stream.deallocate() }
        // The window of 32 KiB, and gzip's header and end.
        guard inflateInit2_(stream, 15 + 16, ZLIB_VERSION, CInt(MemoryLayout<z_stream>.size)) == Z_OK else {
            throw .data("out of memory")
        }
        defer { inflateEnd(stream) }
        // zlib only reads there. What one message has fits into 32 bits, in which its length came.
        stream.pointee.next_in = UnsafeMutablePointer(mutating: packed.baseAddress?.assumingMemoryBound(to: UInt8.self))
        stream.pointee.avail_in = CUnsignedInt(clamping: packed.count)
        while true {
            var result = Z_OK
            unpacked.appendUninitialized(pieceBytes) { buffer in
                stream.pointee.next_out = buffer.baseAddress?.assumingMemoryBound(to: UInt8.self)
                stream.pointee.avail_out = CUnsignedInt(clamping: buffer.count)
                result = inflate(stream, Z_NO_FLUSH)
                return buffer.count - Int(stream.pointee.avail_out)
            }
            guard unpacked.count <= limit else { throw .tooLong }
            switch result {
            case Z_STREAM_END: return packed.count - Int(stream.pointee.avail_in)
            case Z_OK where stream.pointee.avail_in > 0 || stream.pointee.avail_out == 0: break
            // All was read, and the end has not come.
            case Z_OK, Z_BUF_ERROR: throw .data("unexpected EOF")
            default: throw .data(reason(stream.pointee))
            }
        }
    }

    private static func reason(_ stream: z_stream) -> String {
        let isChecksum = stream.msg.map { String(cString: $0) }.map {
            $0 == "incorrect data check" || $0 == "incorrect length check"
        }
        return isChecksum == true ? "gzip: invalid checksum" : "flate: corrupt input before offset \(stream.total_in)"
    }
}
