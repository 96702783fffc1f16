import EtcdAPI

/// A path and the directories above it, at one revision.
struct V2Lookup {
    let path: V2Path
    /// Directories that the user cannot read are taken to exist.
    let access: V2Access
    let header: ResponseHeader
    /// By depth.
    private(set) var levels: [StoredNode]

    var target: StoredNode { levels[path.depth] }

    var lastInOrder: Int64? { target[.lastInOrder].flatMap { V2Append.number($0.value) } }

    func mayAccess(_ part: V2Layout.Part, atDepth depth: Int) -> Bool { access.covers(part, atDepth: depth) }

    fileprivate init(_ path: V2Path, _ access: V2Access, _ response: TxnResponse, _ layout: V2Layout) {
        (self.path, self.access, header) = (path, access, response.header ?? ResponseHeader())
        levels = Array(repeating: StoredNode(), count: path.depth + 1)
        for pair in response.keys {
            guard let (found, part) = layout.parse(pair.key), found.depth > 0 || part == .lastDelete || part == .lastInOrder
            else {
                continue
            }
            if found.contains(path) { levels[found.depth][part] = pair } else { levels[path.depth].hasDescendants = true }
        }
        for depth in (0..<path.depth).reversed() {
            levels[depth].hasDescendants = levels[depth + 1].kind != .missing || !mayAccess(.directory, atDepth: depth)
        }
        levels[0].hasDescendants = true
    }

    /// The depth of the first level that is no directory, or else the path's own.
    var reach: Int { levels.firstIndex { $0.kind != .directory } ?? path.depth }

    /// nil if the path does not exist.
    var node: V2Node? { reach == path.depth && target.exists ? target.node(at: path) : nil }

    /// The error for a path that does not exist.
    var absence: V2Error { error(levels[reach].kind == .file ? .notDirectory : .keyNotFound, "\(path.ancestor(atDepth: reach))") }

    /// An expired directory on the path, whose keys have not been deleted yet.
    var expired: ExpiredDirectory? { ExpiredDirectory(levels[reach], at: path.ancestor(atDepth: reach)) }

    func error(_ code: V2Error.Code, _ cause: String) -> V2Error { V2Error(code, cause, index: header.revision) }
}

/// A lease can delete only the attributes of a directory. Its other keys are ignored from then on, until a request deletes them.
struct ExpiredDirectory {
    let path: V2Path
    private let revision: Int64

    init?(_ stored: StoredNode, at path: V2Path) {
        guard stored.kind == .expired, let key = stored[.directory] else { return nil }
        (self.path, revision) = (path, key.modRevision)
    }

    func deletion(_ layout: V2Layout) -> TxnRequest {
        TxnRequest(
            compare: [.modified(layout.key(path, .directory), at: revision), .modified(layout.key(path, .attributes), at: 0)],
            success: [.delete(layout.key(path, .directory), end: layout.end(of: path))])
    }
}

extension V2Session {
    /// - Parameters:
    ///   - revision: 0 for the current one.
    ///   - needsValue: false to leave a file's value out.
    func lookUp(
        _ path: V2Path, at revision: Int64 = 0, isSerializable: Bool = false, needsValue: Bool = true,
        else failure: @escaping Failure,
        _ body: @escaping (V2Lookup) -> Void
    ) {
        func attempt(_ access: V2Access, isCached: Bool = false) {
            let reads: [RequestOp] = ranges(for: path, access, needsValue: needsValue).map { range in
                var range: RangeRequest = range
                (range.revision, range.serializable) = (revision, isSerializable)
                return RequestOp(request: .requestRange(range))
            }
            transaction(TxnRequest(success: reads)) { error in
                guard error.isDenial, let other = isCached ? .full : access.narrowed(to: path) else { return failure(error) }
                attempt(other)
            } _: { [self] response in
                let lookup: V2Lookup = V2Lookup(path, access, response, layout)
                // The user may have been granted the node's other keys since.
                if isCached, access.depth == path.depth, lookup.node == nil { return attempt(.full) }
                if !isCached { login?.restrictions.set(access, for: path, now: transport.now) }
                body(lookup)
            }
        }
        let known: V2Access = login?.restrictions.access(to: path, now: transport.now) ?? .full
        attempt(known, isCached: known != .full)
    }

    private func ranges(for path: V2Path, _ access: V2Access, needsValue: Bool) -> [RangeRequest] {
        let parts: [V2Layout.Part] = [.value, .directory, .attributes]
        let levels: [(V2Layout.Part, Int)] = (0..<path.depth).flatMap { depth in parts.map { ($0, depth + 1) } }
        let keys: [RangeRequest] = (levels + [(.lastDelete, max(0, path.depth - 1)), (.lastInOrder, path.depth)])
            .filter { access.covers($0, atDepth: $1) }
            .map { RangeRequest(key: layout.key(path.ancestor(atDepth: $1), $0), keysOnly: $0 == .value && !needsValue) }
        guard path.depth > 0, !access.isFileOnly else { return keys }
        // One more than the keys that a directory has of its own. It comes first, so that the keys with values replace these.
        let first: RangeRequest = RangeRequest(
            key: layout.key(path, .directory), rangeEnd: layout.end(of: path), limit: 5, keysOnly: true)
        return [first] + keys
    }
}
