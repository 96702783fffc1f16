import Bytes
import CZstd
import CommandLine

/// Compression of files that are to be read for years, by libzstd: `zstd -d` reads them.
enum Zstandard {
    private static let level: CInt = 3

    static func compress(_ bytes: [UInt8]) throws(CommandFailure) -> [UInt8] {
        var compressor = try Compressor()
        return try bytes.withBytes { (bytes) throws(CommandFailure) in try compressor.take(bytes, isLast: true) }
    }

    /// One frame, in pieces.
    struct Compressor: ~Copyable {
        private let context: OpaquePointer
        private var room: [UInt8]

        init() throws(CommandFailure) {
            guard let context = ZSTD_createCCtx() else { throw CommandFailure("out of memory for compression") }
            self.context = context
            room = [UInt8](repeating: 0, count: ZSTD_CStreamOutSize())
            _ = ZSTD_CCtx_setParameter(context, ZSTD_c_compressionLevel, Zstandard.level)
            _ = ZSTD_CCtx_setParameter(context, ZSTD_c_checksumFlag, 1)
        }

        deinit { ZSTD_freeCCtx(context) }

        mutating func take(_ source: UnsafeRawBufferPointer, isLast: Bool = false) throws(CommandFailure) -> [UInt8] {
            var produced: [UInt8] = []
            var taken = 0
            while true {
                var left = 0
                let written = room.withUnsafeMutableBytes { target in
                    var input = ZSTD_inBuffer(src: source.baseAddress, size: source.count, pos: taken)
                    var output = ZSTD_outBuffer(dst: target.baseAddress, size: target.count, pos: 0)
                    left = ZSTD_compressStream2(context, &output, &input, isLast ? ZSTD_e_end : ZSTD_e_continue)
                    taken = input.pos
                    return output.pos
                }
                guard ZSTD_isError(left) == 0 else { throw CommandFailure(String(cString: ZSTD_getErrorName(left))) }
                produced += room[..<written]
                if isLast ? left == 0 : taken == source.count { return produced }
            }
        }
    }

    struct Decompressor: ~Copyable {
        private let context: OpaquePointer
        private let room = UnsafeMutableRawBufferPointer.allocate(byteCount: ZSTD_DStreamOutSize(), alignment: 16)
        /// A frame has ended, and no further one begun.
        private(set) var isComplete = false

        init() throws(CommandFailure) {
            guard let context = ZSTD_createDCtx() else { throw CommandFailure("out of memory for decompression") }
            self.context = context
        }

        deinit {
            ZSTD_freeDCtx(context)
            room.deallocate()
        }

        /// Hands out what it unpacks in pieces: a few bytes may stand for very many.
        mutating func take(
            _ source: UnsafeRawBufferPointer, _ emit: (UnsafeRawBufferPointer) throws(CommandFailure) -> Void
        ) throws(CommandFailure) {
            var input = ZSTD_inBuffer(src: source.baseAddress, size: source.count, pos: 0)
            while true {
                var output = ZSTD_outBuffer(dst: room.baseAddress, size: room.count, pos: 0)
                let before = input.pos
                let left = ZSTD_decompressStream(context, &output, &input)
                guard ZSTD_isError(left) == 0 else { throw CommandFailure(String(cString: ZSTD_getErrorName(left))) }
                // At the end of the input nothing at all may happen.
                if input.pos > before || output.pos > 0 { isComplete = left == 0 }
                if output.pos > 0 { try emit(UnsafeRawBufferPointer(rebasing: room[..<output.pos])) }
                if input.pos == input.size, output.pos < output.size { return }
            }
        }
    }
}
