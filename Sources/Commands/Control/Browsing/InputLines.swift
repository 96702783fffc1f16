import Glibc

/// The lines of standard input as bytes. Swift's own `readLine` replaces what is not UTF-8, and has no limit.
struct InputLines {
    private var chunk: ArraySlice<UInt8> = []
    private var hasEnded = false
    /// Of the line that was asked for last, from 1.
    private(set) var number = 0

    private static let longest = 256 << 20

    mutating func next() throws(KeyLine.Problem) -> [UInt8]? {
        number += 1
        var line: [UInt8] = []
        while !hasEnded {
            if let end = chunk.firstIndex(of: UInt8(ascii: "\n")) {
                line += chunk[..<end]
                chunk = chunk[(end + 1)...]
                return line
            }
            line += chunk
            guard line.count <= Self.longest else { throw .init(reason: "it has more than \(Self.longest) bytes") }
            var bytes = [UInt8](repeating: 0, count: 64 << 10)
            let count = read(0, &bytes, bytes.count)
            guard count >= 0 || errno == EINTR else { throw .init(reason: "standard input: \(String(cString: strerror(errno)))") }
            chunk = bytes.prefix(max(0, count))
            hasEnded = count == 0
        }
        return line.isEmpty ? nil : line
    }
}
