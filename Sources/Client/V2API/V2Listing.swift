import Bytes
import EtcdAPI

/// Reads a directory in pages, at the revision of its lookup.
final class V2Listing {
    enum Extent {
        case children
        case descendants
        /// Hidden children too, but no values.
        case names
    }

    private final class Entry {
        var stored: StoredNode = StoredNode()
        var children: [ByteText: Entry] = [:]
    }

    private static let pageBytes: Int = 2 << 20
    private static let mostPageKeys: Int = 10_000
    /// What a key takes in the tree and in JSON, beyond its bytes.
    private static let keyOverhead: Int = 512

    private let session: V2Session
    private let path: V2Path
    private let extent: Extent
    private let root: Entry = Entry()
    private var request: RangeRequest
    private var heldBytes: Int = 0

    init(_ session: V2Session, _ lookup: V2Lookup, _ extent: Extent, isSerializable: Bool = false) {
        (self.session, path, self.extent) = (session, lookup.path, extent)
        request = RangeRequest(
            key: session.layout.key(path, .directory), rangeEnd: session.layout.end(of: path), limit: 64,
            revision: lookup.header.revision, serializable: isSerializable)
    }

    /// Completes with the directory's nodes in ascending order, and with the expired directories among them.
    func read(else failure: @escaping V2Session.Failure, _ body: @escaping ([V2Node], [ExpiredDirectory]) -> Void) {
        session.call(.kvRange, request) { [self] error in
            // The sizes of the values are not known in advance.
            guard error.code == .resourceExhausted, request.limit > 1 else { return failure(error) }
            request.limit = max(1, request.limit / 8)
            read(else: failure, body)
        } _: { [self] (page: RangeResponse) in
            page.kvs.forEach(add)
            if let error = session.transport.hold(heldBytes) { return failure(error) }
            guard page.more, let last = page.kvs.last else {
                var expired: [ExpiredDirectory] = []
                let nodes: [V2Node] = nodes(in: root, at: path, &expired)
                return body(nodes, expired)
            }
            let bytes: Int = page.kvs.reduce(1) { $0 + $1.key.count + $1.value.count }
            let fitting: Int = min(page.kvs.count * Self.pageBytes / bytes, Self.mostPageKeys)
            // A page that ends within a subtree has read too much already.
            let next: [UInt8]? = keyAfterSubtree(of: last.key)
            (request.key, request.limit) = (
                next ?? last.key + [0], Int64(max(1, min(fitting, next == nil ? page.kvs.count * 4 : 64)))
            )
            read(else: failure, body)
        }
    }

    /// The depth from which the keys of a path are not needed, except to know that its directory exists.
    private func visibleDepth(of found: V2Path) -> Int {
        guard extent == .descendants else { return min(found.depth, path.depth + 1) }
        return (path.depth..<found.depth).first { found.ancestor(atDepth: $0 + 1).isHidden(below: path) }.map { $0 + 1 }
            ?? found.depth
    }

    private func keyAfterSubtree(of key: [UInt8]) -> [UInt8]? {
        guard let (found, _) = session.layout.parse(key), visibleDepth(of: found) < found.depth else { return nil }
        let directory: V2Path = found.ancestor(atDepth: visibleDepth(of: found))
        let attributes: [UInt8] = session.layout.key(directory, .attributes)
        return key.lexicographicallyPrecedes(attributes) ? attributes : session.layout.end(of: directory)
    }

    private func add(_ pair: KeyValue) {
        guard let (found, part) = session.layout.parse(pair.key), found.depth > path.depth,
            extent == .names || !found.ancestor(atDepth: path.depth + 1).isHidden(below: path)
        else { return }
        var entry: Entry = root
        for name in found.names[path.depth..<visibleDepth(of: found)].map(ByteText.init) {
            entry.stored.hasDescendants = true
            if entry.children[name] == nil { heldBytes += Self.keyOverhead + pair.key.count }
            let child: Entry = entry.children[name] ?? Entry()
            entry.children[name] = child
            entry = child
        }
        guard visibleDepth(of: found) == found.depth else { return entry.stored.hasDescendants = true }
        var pair: KeyValue = pair
        if extent == .names, part == .value { pair.value = [] }
        entry.stored[part] = pair
        // A value is also in the JSON tree and in the response.
        heldBytes += pair.key.count + 3 * pair.value.count
    }

    private func nodes(in entry: Entry, at directory: V2Path, _ expired: inout [ExpiredDirectory]) -> [V2Node] {
        entry.children.sorted { $0.key < $1.key }.compactMap { name, child in
            let found: V2Path = directory.child(name.bytes)
            if let directory = ExpiredDirectory(child.stored, at: found) { expired.append(directory) }
            guard child.stored.exists, extent == .names || !found.isHidden(below: directory) else { return nil }
            var node: V2Node = child.stored.node(at: found)
            if node.isDirectory { node.children = nodes(in: child, at: found, &expired) }
            return node
        }
    }
}

extension V2Session {
    /// Deletes one directory after the other, and gives up at the first failure: a later request finds the rest.
    func delete(_ expired: ArraySlice<ExpiredDirectory>, then done: @escaping () -> Void) {
        guard let first = expired.first else { return done() }
        transaction(first.deletion(layout), else: { _ in done() }) { [self] _ in delete(expired.dropFirst(), then: done) }
    }
}
