import Bytes
import EtcdAPI

/// Where v2 nodes are stored among v3 keys. This is a stored format, which docs/design/v2.md describes.
public struct V2Layout: Sendable {
    /// The suffixes of a node's keys. No v2 key contains two slashes in a row.
    enum Part: String, CaseIterable {
        case value = ""
        case directory = "/"
        case attributes = "//"
        case lastDelete = "//deleted"
        case lastInOrder = "//order"
    }

    /// The value of a directory's key if it has a TTL. The directory has expired once its attributes are gone.
    static let expiring: [UInt8] = Array("ttl".utf8)

    private let prefix: [UInt8]

    /// A final slash of the prefix makes no difference.
    public init(prefix: [UInt8]) { self.prefix = prefix.last == V2Path.slash ? prefix.dropLast() : prefix }

    func key(_ path: V2Path, _ part: Part) -> [UInt8] { prefix + path.bytes + part.rawValue.utf8 }

    /// The first key after everything in a directory.
    func end(of path: V2Path) -> [UInt8] { prefixRange(key(path, .directory)).end }

    /// nil for a key that no v2 request can name.
    func parse(_ key: [UInt8]) -> (path: V2Path, part: Part)? {
        guard key.starts(with: prefix), key.count <= prefix.count + V2Path.maximumBytes + 16 else { return nil }
        let rest: ArraySlice<UInt8> = key.dropFirst(prefix.count)
        for part in Part.allCases.reversed() where rest.reversed().starts(with: part.rawValue.utf8.reversed()) {
            let bytes: ArraySlice<UInt8> = rest.dropLast(part.rawValue.utf8.count)
            let path: V2Path = V2Path(cleaning: bytes)
            if path.bytes.elementsEqual(bytes), path.depth <= V2Path.maximumDepth { return (path, part) }
        }
        return nil
    }
}

/// What v2 knows about a node and v3 does not. A file that was `set` without a TTL has none.
struct V2Attributes {
    var action: V2Event.Action = .set
    /// nil if the last write created the node.
    var createdIndex: Int64?
    /// As requested, in seconds.
    var ttl: Int64?
    /// In milliseconds since 1970.
    var expiration: Int64?
    var isRefresh: Bool = false

    /// Enough for any renewal, which therefore adds nothing to a prefix that has a limit.
    private static let sizeWithTTL: Int = 112

    var bytes: [UInt8] { bytes(omitting: 0, paddedTo: expiration == nil ? 0 : Self.sizeWithTTL) }

    /// Leaves out the least important fields until the rest fits.
    func bytes(fitting size: Int) -> [UInt8]? { (0...3).map { bytes(omitting: $0, paddedTo: size) }.first { $0.count == size } }

    private func bytes(omitting count: Int, paddedTo size: Int) -> [UInt8] {
        let json: [UInt8] = JSON.presentFields([
            "action": count < 2 ? .string(action.rawValue) : nil, "createdIndex": count < 3 ? createdIndex.map(JSON.count) : nil,
            "ttl": count < 1 ? ttl.map(JSON.count) : nil, "expiration": expiration.map(JSON.count),
            "refresh": isRefresh ? .bool(true) : nil,
        ]).bytes()
        return json + repeatElement(UInt8(ascii: " "), count: max(0, size - json.count))
    }
}

extension V2Attributes {
    /// A v3 client may have written anything.
    init(_ stored: KeyValue?) {
        guard let stored, let json = try? JSON(parsing: stored.value) else { return }
        action = json["action"]?.string.flatMap(V2Event.Action.init) ?? .set
        createdIndex = json["createdIndex"]?.int64
        // Attributes that were restored or imported have no lease, so their node does not expire.
        guard stored.lease != 0 else { return }
        ttl = json["ttl"]?.int64
        expiration = json["expiration"]?.int64.map { max(0, $0) }
        isRefresh = json["refresh"]?.bool == true
    }
}

/// The v3 keys of one path.
struct StoredNode {
    enum Kind { case missing, file, directory, expired }

    private(set) var parts: [V2Layout.Part: KeyValue] = [:]
    /// Keys below it make a directory even without its own key, which a v3 client may not have written.
    var hasDescendants: Bool = false

    subscript(part: V2Layout.Part) -> KeyValue? {
        get { parts[part] }
        set { parts[part] = newValue }
    }

    var hasTTL: Bool { self[.directory]?.value == V2Layout.expiring }
    var exists: Bool { kind == .file || kind == .directory }

    var kind: Kind {
        if self[.value] != nil { return .file }
        if hasTTL, self[.attributes] == nil { return .expired }
        return self[.directory] != nil || hasDescendants ? .directory : .missing
    }

    /// Those of a file are outdated if a v3 client has written it since.
    var attributes: V2Attributes {
        V2Attributes(self[.value].map { $0.modRevision == self[.attributes]?.modRevision } ?? true ? self[.attributes] : nil)
    }

    /// The lease that the proxy has granted for this node alone; 0 for none.
    var lease: Int64 { attributes.expiration == nil ? 0 : self[.attributes]?.lease ?? 0 }

    /// Without children.
    func node(at path: V2Path) -> V2Node {
        let attributes: V2Attributes = attributes
        guard let file = self[.value] else {
            let created: Int64 = self[.directory]?.createRevision ?? (path.depth == 0 ? 0 : 1)
            return V2Node(
                path: path, isDirectory: true, expiration: hasTTL ? attributes.expiration : nil, modified: created,
                created: created)
        }
        return V2Node(
            path: path, value: file.value, expiration: attributes.expiration, modified: file.modRevision,
            created: attributes.createdIndex ?? file.modRevision)
    }
}
