import Bytes

/// The key of a v2 node: the names of its directories, and its own.
public struct V2Path: Hashable, Sendable, CustomStringConvertible {
    /// A request reads three keys for each level in one transaction, and members allow 128 operations by default.
    static let maximumDepth: Int = 32
    static let maximumBytes: Int = 4 << 10
    static let slash: UInt8 = UInt8(ascii: "/")
    static let root: V2Path = V2Path(names: [])

    let names: [[UInt8]]

    init(names: [[UInt8]]) { self.names = names }

    /// Resolves `.` and `..`, and drops empty names.
    init(cleaning bytes: some Sequence<UInt8>) {
        names = bytes.split(separator: Self.slash).reduce(into: []) { names, name in
            if name.elementsEqual("..".utf8) {
                _ = names.popLast()
            } else if !name.elementsEqual(".".utf8) {
                names.append(Array(name))
            }
        }
    }

    var depth: Int { names.count }
    /// Empty for the root.
    var bytes: [UInt8] { names.flatMap { [Self.slash] + $0 } }
    public var description: String { String(decoding: bytes, as: UTF8.self) }
    /// As in a URL.
    public var escaped: String { PercentEncoding.encode(description, keepingSlashes: true) }
    var parent: V2Path { ancestor(atDepth: max(0, depth - 1)) }

    func ancestor(atDepth depth: Int) -> V2Path { V2Path(names: Array(names.prefix(depth))) }
    func child(_ name: [UInt8]) -> V2Path { V2Path(names: names + [name]) }
    /// A path contains itself.
    func contains(_ other: V2Path) -> Bool { other.names.starts(with: names) }
    /// Listings and recursive waits leave out names that begin with an underscore.
    func isHidden(below directory: V2Path) -> Bool { names.dropFirst(directory.depth).contains { $0.first == UInt8(ascii: "_") } }

    func checkLimits() throws(V2Error) {
        guard depth <= Self.maximumDepth else {
            throw V2Error(.invalidField, "the key has more than \(Self.maximumDepth) levels")
        }
        guard bytes.count <= Self.maximumBytes else {
            throw V2Error(.invalidField, "the key is longer than \(Self.maximumBytes) bytes")
        }
    }
}
