/// Text that is compared byte by byte, and need not be UTF-8.
///
/// Go's strings are that. Swift's `String` takes "é" for equal to "e" with an accent behind it, and cannot hold other bytes: two members
/// that looked up one name, each by its own rule, would part.
public struct ByteText: Hashable, Comparable, Sendable, ExpressibleByStringLiteral, CustomStringConvertible {
    public let bytes: [UInt8]

    public init(_ bytes: [UInt8]) { self.bytes = bytes }
    public init(_ text: String) { bytes = Array(text.utf8) }
    public init(stringLiteral text: String) { self.init(text) }

    public var isEmpty: Bool { bytes.isEmpty }
    /// For people.
    public var description: String { String(decoding: bytes, as: UTF8.self) }

    public static func < (a: ByteText, b: ByteText) -> Bool { a.bytes.withBytes { compareBytes($0, b.bytes) < 0 } }

    /// An array would pass each byte to the hasher separately.
    public func hash(into hasher: inout Hasher) {
        hasher.combine(bytes.count)
        bytes.withBytes { hasher.combine(bytes: $0) }
    }
}
