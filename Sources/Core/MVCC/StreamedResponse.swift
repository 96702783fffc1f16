import Bytes
import EtcdAPI

/// Encodes a ``DeferredResponse`` in short steps. It is measured first, because gRPC and protobuf put each length before its bytes.
public struct StreamedResponse: Sendable {
    private enum Part {
        case bytes([UInt8])
        /// An index into `selections`.
        case rows(Int)
        /// A nested message in this field. Once the lengths are known, it is replaced with its tag and length.
        case begin(Int)
        case end
    }

    /// Chunks of ``RangePortions/keyLimit`` keys in one step.
    private static let chunksPerStep = 8
    /// What a sorted or filtered range needs for each of its keys.
    private static let sortBytesPerKey = 64

    private var parts: [Part] = []
    private var selections: [RowSelection] = []
    /// Of the selections that are measured.
    private var lengths: [Int] = []
    private var nextPart = 0
    /// The selection that is being measured or sent.
    private var cursor: RangePortions?
    private var skeletonBytes = 0

    public init(_ response: DeferredResponse) throws(StoreError) {
        var operation = 0
        skeletonBytes = response.skeleton.count
        if let field = response.enclosingField { parts.append(.begin(field)) }
        defer { if response.enclosingField != nil { parts.append(.end) } }
        guard response.isTransaction else {
            addOperation(response.skeleton, response.selections, &operation)
            return
        }
        let transaction: TxnResponse
        do { transaction = try TxnResponse(decoding: response.skeleton) } catch {
            throw .corrupt("the response to a transaction cannot be decoded: \(error)")
        }
        add(transaction, response.selections, &operation)
    }

    private mutating func add(_ transaction: TxnResponse, _ deferred: [Int: RowSelection], _ operation: inout Int) {
        var head = transaction
        head.responses = []
        parts.append(.bytes(head.encoded()))
        for response in transaction.responses {
            parts.append(.begin(3))
            switch response.response {
            case .responseRange(let range):
                parts.append(.begin(1))
                addOperation(range.encoded(), deferred, &operation)
            case .responsePut(let put):
                parts.append(.begin(2))
                addOperation(put.encoded(), deferred, &operation)
            case .responseDeleteRange(let delete):
                parts.append(.begin(3))
                addOperation(delete.encoded(), deferred, &operation)
            case .responseTxn(let nested):
                parts.append(.begin(4))
                add(nested, deferred, &operation)
            case nil: break
            }
            parts += response.response == nil ? [.end] : [.end, .end]
        }
    }

    /// The deferred fields are the last ones of every kind of response.
    private mutating func addOperation(_ bytes: [UInt8], _ deferred: [Int: RowSelection], _ operation: inout Int) {
        parts.append(.bytes(bytes))
        if let selection = deferred[operation] {
            parts.append(.rows(selections.count))
            selections.append(selection)
        }
        operation += 1
    }

    /// It was deferred for a single key, so it is small or waits for the disk.
    public var readsOneKey: Bool { selections.count == 1 && selections[0].query.range.end == .single }

    /// An estimate of the memory that it holds while it waits.
    public var restingBytes: Int { skeletonBytes + 64 * parts.count + 512 * selections.count }

    /// An estimate of the further memory that it needs to sort, from the number of keys at the newest revision.
    public var sortBytes: Int {
        let keys = selections.lazy.filter(\.query.needsAll).map {
            $0.view.index.count($0.query.range, at: $0.view.index.newestRevision)
        }
        return (keys.max() ?? 0) * Self.sortBytesPerKey
    }

    /// Moves on to a newer view where that shows the same data, so that a slow client keeps no old pages and values alive. Returns false
    /// if an older view is still needed.
    public mutating func adopt(_ view: ReadView) -> Bool {
        var isCurrent = true
        for index in selections.indices {
            let selection = selections[index]
            if view.generation == selection.view.generation, !selection.isMidTransaction,
                view.compactRevision <= selection.revision, selection.revision <= view.currentRevision
            {
                selections[index].view = view
            } else {
                isCurrent = false
            }
        }
        return isCurrent
    }

    /// The order of a sorted range points into the view that it was collected from, whatever view is adopted.
    public var pinsItsView: Bool { cursor?.sortedView != nil }

    /// One step of measuring. Returns the length of the message once it is known, or a length above `limit` as soon as one is reached;
    /// then nothing can be sent.
    public mutating func measure(limit: Int = .max) throws(StoreError) -> Int? {
        for _ in 0..<Self.chunksPerStep where lengths.count < selections.count {
            let selection = selections[lengths.count]
            var rows = cursor ?? RangePortions(selection)
            let isDone = try rows.measure(selection.view)
            // A single selection is not counted and sorted a second time.
            cursor = isDone && selections.count > 1 ? nil : rows
            // Other responses are waiting for this thread.
            if !isDone, rows.hasReadFromDisk { return nil }
            guard isDone else { continue }
            lengths.append(rows.messageLength(head: []))
            if lengths.count < selections.count, case let sum = lengths.reduce(0, +), sum > limit { return sum }
            if rows.hasReadFromDisk { break }
        }
        return lengths.count == selections.count ? resolveLengths() : nil
    }

    private mutating func resolveLengths() -> Int {
        var length = 0
        var enclosing: [(index: Int, field: Int, lengthBefore: Int)] = []
        for (index, part) in parts.enumerated() {
            switch part {
            case .bytes(let bytes): length += bytes.count
            case .rows(let selection): length += lengths[selection]
            case .begin(let field): enclosing.append((index, field, length))
            case .end:
                guard let message = enclosing.popLast() else { continue }
                var prefix = ByteWriter(capacity: 16)
                prefix.tag(message.field, .lengthDelimited)
                prefix.varint(UInt64(length - message.lengthBefore))
                parts[message.index] = .bytes(prefix.array())
                length += prefix.count
            }
        }
        return length
    }

    /// Appends about ``RangePortions/byteLimit`` bytes of the measured message. Returns true after the last of them.
    public mutating func send(into writer: inout ByteWriter) throws(StoreError) -> Bool {
        let end = writer.count + RangePortions.byteLimit
        var chunks = 0
        while nextPart < parts.count, writer.count < end, chunks < Self.chunksPerStep {
            switch parts[nextPart] {
            case .bytes(let bytes): writer.append(bytes)
            case .rows(let index):
                var rows = cursor ?? RangePortions(selections[index])
                let isDone = try rows.send(selections[index].view, into: &writer, byteLimit: end - writer.count)
                chunks += rows.hasReadFromDisk ? Self.chunksPerStep : 1
                cursor = isDone ? nil : rows
                if !isDone { continue }
            case .begin, .end: break
            }
            nextPart += 1
        }
        return nextPart == parts.count
    }
}

extension RangeQuery {
    /// The whole response, deferred.
    public func deferred(header: ResponseHeader, view: ReadView) throws(StoreError) -> DeferredResponse {
        let revision = try view.reader().resolve(revision: request.revision, current: view.currentRevision)
        var header = header
        header.revision = view.currentRevision
        var skeleton = ByteWriter(capacity: 64)
        skeleton.message(1) { header.encode(into: &$0) }
        return DeferredResponse(
            skeleton: skeleton.array(), isTransaction: false,
            selections: [0: RowSelection(query: self, purpose: .range, revision: revision, view: view)])
    }
}
