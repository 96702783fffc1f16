import EtcdAPI

/// Writes the nodes of a ``V2Import``: simple ones in batches, and the others as a v2 client would.
public final class V2ImportWriter {
    /// A file takes two of a transaction's 128 operations.
    private static let batchLimit: (nodes: Int, bytes: Int) = (60, 256 << 10)

    private let session: V2Session
    private var batch: [V2Import.Node] = []
    private var batchBytes: Int = 0

    /// - Parameter transport: completes each call before it returns.
    public init(_ layout: V2Layout, _ transport: any V3Transport) {
        session = V2Session(layout, transport, V2Logins(turns: V2Turns { $0() }, proxyHasIdentity: false), .anonymous)
    }

    public func write(_ nodes: [V2Import.Node], progress: (Int) -> Void) throws(V2Import.Problem) {
        var (directories, batched): (Set<V2Path>, Set<V2Path>) = ([.root], [])
        var lastInOrder: [V2Path: Int64] = [:]
        for (index, node) in nodes.enumerated() {
            progress(index)
            let number: Int64? = node.path.names.last.flatMap(V2Append.number)
            if let number { lastInOrder[node.path.parent] = max(number, lastInOrder[node.path.parent] ?? 0) }
            let bytes: Int = 3 * node.path.bytes.count + (node.value?.count ?? 0)
            // Some clients order in-order keys by their indexes, so each gets a revision of its own.
            let isSimple: Bool = number == nil && (node.ttl == nil || node.value == nil) && directories.contains(node.path.parent)
            let isFull: Bool = batch.count == Self.batchLimit.nodes || batchBytes + bytes > Self.batchLimit.bytes
            if isFull || batched.contains(node.path) || !isSimple && batched.contains(node.path.parent) {
                try flush()
                batched = []
            }
            if isSimple {
                batch.append(node)
                batchBytes += bytes
                batched.insert(node.path)
            } else {
                try write(node)
            }
            if node.value == nil { directories.insert(node.path) }
        }
        try flush()
        for (directory, number) in lastInOrder { try reserve(upTo: number, in: directory) }
        // Last and from the inside out, because a directory that had expired would come back without its TTL.
        for node in nodes.reversed() where node.value == nil && node.ttl != nil {
            try check(perform(V2KeysRequest(method: .put, path: node.path, ttl: node.ttl, prevExist: true)), node.path)
        }
    }

    /// If the batch fails, or meets an existing directory or a node of another kind, its nodes are written one by one.
    private func flush() throws(V2Import.Problem) {
        guard !batch.isEmpty else { return }
        var transaction: TxnRequest = TxnRequest()
        for node in batch {
            let key: (V2Layout.Part) -> [UInt8] = { [session] in session.layout.key(node.path, $0) }
            if let value = node.value {
                transaction.compare.append(.modified(key(.directory), at: 0))
                transaction.success += [.put(key(.value), value), .delete(key(.attributes))]
            } else {
                transaction.compare += [.modified(key(.value), at: 0), .modified(key(.directory), at: 0)]
                transaction.success.append(.put(key(.directory), []))
            }
        }
        var isWritten: Bool = false
        session.transaction(transaction, else: { _ in }) { isWritten = $0.succeeded }
        batchBytes = 0
        for node in exchange(&batch, with: []) where !isWritten { try write(node) }
    }

    private func write(_ node: V2Import.Node) throws(V2Import.Problem) {
        if let value = node.value {
            return try check(perform(V2KeysRequest(method: .put, path: node.path, value: value, ttl: node.ttl)), node.path)
        }
        let error: V2Error? = perform(V2KeysRequest(method: .put, path: node.path, isDirectory: true))
        // An existing directory loses its TTL until its nodes are written.
        try check(
            error?.code == .notFile ? perform(V2KeysRequest(method: .put, path: node.path, prevExist: true)) : error, node.path)
    }

    /// Makes new in-order keys sort after the imported ones.
    private func reserve(upTo number: Int64, in directory: V2Path) throws(V2Import.Problem) {
        let (key, name): ([UInt8], [UInt8]) = (session.layout.key(directory, .lastInOrder), V2Append.name(number))
        let isAhead: Compare = Compare(result: .greater, target: .value, key: key, targetUnion: .value(name))
        var failure: V2Error?
        session.transaction(TxnRequest(compare: [isAhead], failure: [.put(key, name)]), else: { failure = V2Error($0) }) { _ in }
        try check(failure, directory)
    }

    private func perform(_ request: V2KeysRequest) -> V2Error? {
        var failure: V2Error?
        V2Write(request, session, V2Hints()) { if case .failure(let error) = $0 { failure = error } }.start()
        return failure
    }

    private func check(_ failure: V2Error?, _ path: V2Path) throws(V2Import.Problem) {
        if let failure { throw V2Import.Problem(description: "\(path): \(failure)") }
    }
}
