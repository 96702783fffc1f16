import Bytes
import EtcdAPI

/// Decides what a write does to the nodes that were looked up, and states that as one transaction.
///
/// The transaction succeeds only if nothing has changed that the decision depends on.
struct V2Change {
    private let request: V2KeysRequest
    private let lookup: V2Lookup
    private let layout: V2Layout
    /// For an in-order key, a child of the request's path.
    private(set) var path: V2Path
    let previous: V2Node?

    /// - Parameter firstInOrder: the lowest number for an in-order key.
    init(_ request: V2KeysRequest, _ lookup: V2Lookup, _ layout: V2Layout, firstInOrder: Int64) throws(V2Error) {
        (self.request, self.lookup, self.layout, path) = (request, lookup, layout, request.path)
        previous = request.method == .post ? nil : lookup.node
        guard request.method == .post else {
            try check()
            return
        }
        if lookup.levels[lookup.reach].kind == .file { throw lookup.absence }
        let last: Int64 = lookup.target[.lastInOrder].flatMap { Self.number(inOrder: $0.value) } ?? 0
        path = path.child(Self.name(inOrder: max(lookup.header.revision + 1, last + 1, firstInOrder)))
        try path.checkLimits()
    }

    static func name(inOrder number: Int64) -> [UInt8] {
        Array(repeating: UInt8(ascii: "0"), count: 20 - String(number).utf8.count) + String(number).utf8
    }

    /// nil for a name that no in-order key can have had.
    static func number(inOrder name: [UInt8]) -> Int64? {
        name.count == 20 && name.first == UInt8(ascii: "0")
            ? Int64(ByteText(name).description).flatMap { $0 < 1 << 62 ? $0 : nil } : nil
    }

    private func check() throws(V2Error) {
        let action: V2Event.Action = request.action
        if path.depth == 0, action != .compareAndDelete { throw lookup.error(.rootIsReadOnly, "/") }
        guard let previous else {
            let creates: Bool = action == .create || (action == .set && !request.isRefresh)
            if !creates || lookup.levels[lookup.reach].kind == .file { throw lookup.absence }
            return
        }
        if action == .create { throw lookup.error(.keyExists, "\(path)") }
        guard let value = previous.value else {
            let allowsDirectory: Bool =
                action == .update ? request.value.isEmpty : action == .delete && (request.isDirectory || request.isRecursive)
            guard allowsDirectory else { throw lookup.error(.notFile, "\(path)") }
            return
        }
        var differences: [String] = []
        if !request.prevValue.isEmpty, request.prevValue != value {
            differences.append("[\(ByteText(request.prevValue)) != \(ByteText(value))]")
        }
        if request.prevIndex > 0, request.prevIndex != previous.modified {
            differences.append("[\(request.prevIndex) != \(previous.modified)]")
        }
        guard differences.isEmpty else { throw lookup.error(.compareFailed, differences.joined(separator: " ")) }
    }

    var deletes: Bool { request.method == .delete }
    /// The caller has to confirm that at the revision of the lookup.
    var needsEmptyDirectory: Bool { deletes && previous?.isDirectory == true && !request.isRecursive }
    private var keepsNode: Bool { request.action == .update || request.action == .compareAndSwap }
    var writesDirectory: Bool { !deletes && (keepsNode ? previous?.isDirectory == true : request.isDirectory) }

    // MARK: The transaction

    /// - Parameter lease: with the time at which it was requested; nil for a node without a TTL.
    func transaction(lease: (id: Int64, requested: Int64)?) -> TxnRequest {
        let parts: [V2Layout.Part] = [.value, .directory, .attributes]
        let reads: [RequestOp] = parts.filter { lookup.mayAccess($0, atDepth: path.depth) }
            .map { RequestOp(request: .requestRange(RangeRequest(key: layout.key(path, $0)))) }
        let changes: [RequestOp] = deletes ? deletions : directories + puts(lease)
        return TxnRequest(compare: conditions, success: reads + changes + (deletes ? [] : reads))
    }

    /// The node before and after a transaction that has succeeded.
    func outcome(_ response: TxnResponse) -> (event: V2Event, oldLease: Int64) {
        let revision: Int64 = response.header?.revision ?? 0
        var (before, after, isAfter): (StoredNode, StoredNode, Bool) = (StoredNode(), StoredNode(), false)
        for operation in response.responses {
            guard case .responseRange(let range)? = operation.response else {
                isAfter = true
                continue
            }
            guard let pair = range.kvs.first, let part = layout.parse(pair.key)?.part else { continue }
            if isAfter { after[part] = pair } else { before[part] = pair }
        }
        let old: V2Node? = before.exists ? before.node(at: path) : previous?.isDirectory == true ? previous : nil
        if deletes, let old { return (V2Event(request.action, removing: old, at: revision), before.lease) }
        return (V2Event(writing: after, at: path, revision, previous: old), before.lease)
    }

    private var conditions: [Compare] {
        var conditions: [Compare] = []
        for depth in 1..<(path.depth + 1) {
            let (level, isTarget): (V2Path, Bool) = (path.ancestor(atDepth: depth), depth == path.depth)
            let stored: StoredNode = depth <= lookup.path.depth ? lookup.levels[depth] : StoredNode()
            // Writers that merely overwrite a file do not conflict with each other.
            let parts: [V2Layout.Part] = isTarget && request.overwrites ? [.directory] : [.value, .directory]
            conditions += parts.filter { lookup.mayAccess($0, atDepth: depth) }
                .map { .modified(layout.key(level, $0), at: stored[$0]?.modRevision ?? 0) }
            // A directory that has been refreshed is still the same, but not one that has expired.
            if stored.hasTTL, stored.kind == .directory {
                conditions.append(Compare(result: .greater, key: layout.key(level, .attributes), targetUnion: .version(0)))
            }
        }
        if request.method == .post {
            conditions.append(.modified(layout.key(lookup.path, .lastInOrder), at: lookup.target[.lastInOrder]?.modRevision ?? 0))
        }
        if needsEmptyDirectory {
            conditions.append(
                Compare(
                    result: .less, target: .mod, key: layout.key(path, .directory),
                    targetUnion: .modRevision(lookup.header.revision + 1), rangeEnd: layout.end(of: path)))
        }
        return conditions
    }

    /// Creates the missing directories above the node.
    private var directories: [RequestOp] {
        (1..<path.depth).filter { lookup.levels[$0][.directory] == nil && lookup.mayAccess(.directory, atDepth: $0) }
            .map { .put(layout.key(path.ancestor(atDepth: $0), .directory), []) }
    }

    private func puts(_ lease: (id: Int64, requested: Int64)?) -> [RequestOp] {
        let isRefresh: Bool = request.isRefresh && request.action != .create
        let attributes: V2Attributes = V2Attributes(
            action: request.action, createdIndex: keepsNode ? previous?.created : nil, ttl: request.ttl,
            expiration: lease.map { $0.requested + (request.ttl ?? 0) * 1_000 }, isRefresh: isRefresh)
        let key: (V2Layout.Part) -> [UInt8] = { [layout, path] in layout.key(path, $0) }
        let isPlain: Bool = request.overwrites && lease == nil
        var operations: [RequestOp] = [
            isPlain ? .delete(key(.attributes)) : .put(key(.attributes), attributes.bytes, lease: lease?.id ?? 0)
        ]
        if writesDirectory {
            let mark: [UInt8] = lease == nil ? [] : V2Layout.expiring
            if previous == nil || lookup.target[.directory]?.value != mark { operations.append(.put(key(.directory), mark)) }
            if previous?.isDirectory == false { operations.append(.delete(key(.value))) }
        } else {
            operations.append(.put(key(.value), isRefresh ? previous?.value ?? [] : request.value, lease: lease?.id ?? 0))
        }
        if request.method == .post { operations.append(.put(layout.key(lookup.path, .lastInOrder), path.names.last ?? [])) }
        return operations
    }

    private var deletions: [RequestOp] {
        guard let file = lookup.target[.value] else { return [.delete(layout.key(path, .directory), end: layout.end(of: path))] }
        var operations: [RequestOp] = [.delete(layout.key(path, .value)), .delete(layout.key(path, .attributes))]
        // Without a record, a wait reports `expire` for a key with a lease, and `delete` for any other.
        if request.action != .delete || file.lease != 0, lookup.mayAccess(.lastDelete, atDepth: path.depth - 1) {
            operations.append(.put(layout.key(path.parent, .lastDelete), Array(request.action.rawValue.utf8)))
        }
        return operations
    }
}
