import Bytes
import EtcdAPI

/// Decides what a write does to the nodes that were looked up, and states that as one transaction.
///
/// The transaction succeeds only if nothing has changed that the decision depends on.
struct V2Change {
    /// With the time at which it was requested.
    typealias Lease = (id: Int64, requested: Int64)

    private let request: V2KeysRequest
    let lookup: V2Lookup
    private let layout: V2Layout
    /// For an in-order key, a child of the request's path.
    let path: V2Path
    /// The names that an in-order key may get.
    let names: [[UInt8]]
    let previous: V2Node?
    /// The proxy's own records are left out beyond this. A user may read more than it may write.
    private var writable: V2Access
    private var recordsMayGrow: Bool = true

    init(_ request: V2KeysRequest, _ lookup: V2Lookup, _ layout: V2Layout, _ append: V2Append) throws(V2Error) {
        (self.request, self.lookup, self.layout, writable) = (request, lookup, layout, lookup.access)
        previous = request.method == .post ? nil : lookup.node
        names = request.method == .post ? append.names(in: lookup) : []
        path = names.first.map(request.path.child) ?? request.path
        guard request.method == .post else {
            try check()
            return
        }
        if lookup.levels[lookup.reach].kind == .file { throw lookup.absence }
        try path.checkLimits()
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

    // MARK: After a refusal

    /// The same change with fewer of the proxy's records; nil if it needs them all.
    func needingLessPermission(lease: Lease?) -> V2Change? {
        let denied: TxnRequest = transaction(lease: lease)
        var change: V2Change = self
        while let narrower = change.writable.narrowed(to: lookup.path), names.isEmpty || !narrower.isFileOnly {
            change.writable = narrower
            if change.transaction(lease: lease) != denied { return change }
        }
        return nil
    }

    /// The same change with records that take no further space; nil if that cannot help.
    func needingLessSpace(lease: Lease?) -> V2Change? {
        var change: V2Change = self
        change.recordsMayGrow = false
        return previous != nil && change.transaction(lease: lease) != transaction(lease: lease) ? change : nil
    }

    // MARK: The transaction

    /// - Parameter lease: nil for a node without a TTL.
    func transaction(lease: Lease?) -> TxnRequest {
        guard names.isEmpty else { return appending(lease) }
        // Members do not limit a deletion that reads only what it deletes.
        let parts: [V2Layout.Part] = [previous?.isDirectory == true ? .directory : .value, .attributes]
        let reads: [RequestOp] = parts.filter { lookup.mayAccess($0, atDepth: path.depth) }
            .map { RequestOp(request: .requestRange(RangeRequest(key: layout.key(path, $0)))) }
        return TxnRequest(compare: conditions, success: reads + (deletes ? deletions : directories + puts(path, lease)))
    }

    private func appending(_ lease: Lease?) -> TxnRequest {
        let order: [UInt8] = layout.key(lookup.path, .lastInOrder)
        let search: TxnRequest = V2Append.search(names[...], order: order) { name in
            let child: V2Path = lookup.path.child(name)
            return TxnRequest(
                compare: [.modified(layout.key(child, .value), at: 0), .modified(layout.key(child, .directory), at: 0)],
                success: directories + puts(child, lease) + [.put(order, name)])
        }
        let isAhead: Compare =
            lookup.lastInOrder == nil
            ? .modified(order, at: lookup.target[.lastInOrder]?.modRevision ?? 0) : .value(order, below: names.last ?? [])
        guard names.count > 1 else {
            return TxnRequest(compare: conditions + [isAhead] + search.compare, success: search.success)
        }
        // The failure branch never runs. Some etcd releases check permissions and space only at the top level.
        return TxnRequest(
            success: [.nested(TxnRequest(compare: conditions + [isAhead], success: [.nested(search)]))],
            failure: directories + puts(path, lease) + [.put(order, [])])
    }

    struct Outcome {
        let event: V2Event
        let replaced: StoredNode
        /// Of an in-order key's name, among those offered.
        let position: Int
    }

    /// nil if the transaction has had no effect.
    func outcome(_ response: TxnResponse, lease: Lease?) -> Outcome? {
        let search: TxnResponse? = names.count > 1 ? response.nested?.nested : response
        guard let position = V2Append.position(among: 0..<max(1, names.count), search) else { return nil }
        let revision: Int64 = response.header?.revision ?? 0
        var before: StoredNode = StoredNode()
        for pair in response.keys { if let part = layout.parse(pair.key)?.part { before[part] = pair } }
        let old: V2Node? = before.exists ? before.node(at: path) : previous?.isDirectory == true ? previous : nil
        if deletes, let old {
            return Outcome(event: V2Event(request.action, removing: old, at: revision), replaced: before, position: position)
        }
        let attributes: V2Attributes = attributes(lease)
        let node: V2Node = V2Node(
            path: names.isEmpty ? path : lookup.path.child(names[position]), value: writesDirectory ? nil : value,
            isDirectory: writesDirectory, expiration: attributes.expiration, modified: revision,
            created: (writesDirectory ? before[.directory]?.createRevision : attributes.createdIndex) ?? revision)
        return Outcome(event: V2Event(request.action, node, previous: old), replaced: before, position: position)
    }

    private var conditions: [Compare] {
        var conditions: [Compare] = []
        for (depth, stored) in lookup.levels.enumerated().dropFirst() {
            let level: V2Path = path.ancestor(atDepth: depth)
            // Writers that merely overwrite a file do not conflict with each other.
            let parts: [V2Layout.Part] = depth == path.depth && request.overwrites ? [.directory] : [.value, .directory]
            conditions += parts.filter { lookup.mayAccess($0, atDepth: depth) }
                .map { .modified(layout.key(level, $0), at: stored[$0]?.modRevision ?? 0) }
            // A directory that has been refreshed is still the same, but not one that has expired.
            if stored.hasTTL, stored.kind == .directory {
                conditions.append(Compare(result: .greater, key: layout.key(level, .attributes), targetUnion: .version(0)))
            }
        }
        if needsEmptyDirectory {
            conditions.append(
                Compare(
                    result: .less, target: .mod, key: layout.key(path, .directory),
                    targetUnion: .modRevision(lookup.header.revision + 1), rangeEnd: layout.end(of: path)))
        }
        return conditions
    }

    /// Creates the missing directories above a new node. Those above an existing node need no mark, and the user or the prefix's
    /// limit may not allow one.
    private var directories: [RequestOp] {
        let marked: Int = lookup.levels.lastIndex { $0[.directory] != nil || $0[.value] != nil } ?? 0
        return (1..<path.depth).filter { $0 > marked && writable.covers(.directory, atDepth: $0) }
            .map { .put(layout.key(path.ancestor(atDepth: $0), .directory), []) }
    }

    private var isRefresh: Bool { request.isRefresh && request.action != .create }
    private var value: [UInt8] { isRefresh ? previous?.value ?? [] : request.value }

    private func attributes(_ lease: Lease?) -> V2Attributes {
        V2Attributes(
            action: request.action, createdIndex: keepsNode ? previous?.created : nil, ttl: request.ttl,
            expiration: lease.map { $0.requested + (request.ttl ?? 0) * 1_000 }, isRefresh: isRefresh)
    }

    /// nil if the file is stored without attributes.
    func storedAttributes(_ lease: Lease?) -> [UInt8]? {
        let wanted: V2Attributes = attributes(lease)
        let bytes: [UInt8]? = recordsMayGrow ? wanted.bytes : wanted.bytes(fitting: lookup.target[.attributes]?.value.count ?? 0)
        if writesDirectory { return bytes ?? wanted.bytes }
        return writable.isFileOnly || request.overwrites && lease == nil ? nil : bytes
    }

    /// The attributes come first, so that a wait recognizes a refresh before it sees the value.
    private func puts(_ path: V2Path, _ lease: Lease?) -> [RequestOp] {
        let key: (V2Layout.Part) -> [UInt8] = { [layout] in layout.key(path, $0) }
        var operations: [RequestOp] =
            storedAttributes(lease).map { [.put(key(.attributes), $0, lease: lease?.id ?? 0)] } ?? attributesDeletion
        guard writesDirectory else { return operations + [.put(key(.value), value, lease: lease?.id ?? 0)] }
        let mark: [UInt8] = lease == nil ? [] : V2Layout.expiring
        if previous == nil || lookup.target[.directory]?.value != mark { operations.append(.put(key(.directory), mark)) }
        if previous?.isDirectory == false { operations.append(.delete(key(.value))) }
        return operations
    }

    private var attributesDeletion: [RequestOp] { writable.isFileOnly ? [] : [.delete(layout.key(path, .attributes))] }

    private var deletions: [RequestOp] {
        guard let file = lookup.target[.value] else { return [.delete(layout.key(path, .directory), end: layout.end(of: path))] }
        var operations: [RequestOp] = [.delete(layout.key(path, .value))] + attributesDeletion
        // Without a record, a wait reports `expire` for a key with a lease, and `delete` for any other.
        if request.action != .delete || file.lease != 0, recordsMayGrow, writable.covers(.lastDelete, atDepth: path.depth - 1) {
            operations.append(.put(layout.key(path.parent, .lastDelete), Array(request.action.rawValue.utf8)))
        }
        return operations
    }
}
