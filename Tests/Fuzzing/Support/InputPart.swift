import Glibc

/// One of several byte strings in an input: a read from a socket, a log record, a file.
///
/// Parts are delimited by a marker, not by lengths, so that a mutation can resize one without damaging the others.
struct InputPart {
    /// The first byte; its meaning is up to the target.
    var tag: UInt8
    var bytes: [UInt8]

    private static let marker = Array("<|>".utf8)

    static func join(_ parts: [InputPart]) -> [UInt8] { Array(parts.map { [$0.tag] + $0.bytes }.joined(separator: marker)) }

    /// The search runs in the C library, where it adds nothing to the coverage that guides the fuzzer.
    static func split(_ input: [UInt8]) -> [InputPart] {
        var parts: [InputPart] = []
        var start = 0
        while start < input.count {
            let end = nextMarker(in: input, from: start) ?? input.count
            if end > start { parts.append(InputPart(tag: input[start], bytes: Array(input[(start + 1)..<end]))) }
            start = end + marker.count
        }
        return parts
    }

    private static func nextMarker(in input: [UInt8], from start: Int) -> Int? {
        input.withUnsafeBytes { bytes in
            guard let base = bytes.baseAddress else { return nil }
            var position = start
            while let found = memchr(base + position, Int32(marker[0]), bytes.count - position) {
                position = UnsafeRawPointer(found) - base
                if bytes[position...].starts(with: marker) { return position }
                position += 1
            }
            return nil
        }
    }
}

extension Array where Element == UInt8 {
    /// Consecutive slices of `size` bytes; the last may be shorter.
    func chunks(of size: Int) -> [[UInt8]] {
        stride(from: 0, to: count, by: size).map { Array(self[$0..<Swift.min($0 + size, count)]) }
    }
}
