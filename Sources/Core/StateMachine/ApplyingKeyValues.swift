import Bytes
import EtcdAPI
import MVCC

/// How deep a response's header goes: whole at the top, only the revision inside a transaction.
enum ResponsePlace {
    case top
    case insideTransaction
}

/// `rows` is nil where nobody waits for the response. Then no value is read for it.
extension StateMachine {
    func put(_ request: PutRequest, _ rows: ResponseRows?) throws(StoreError) -> ApplyReply {
        if alarms.isRaised(.nospace) { return .refused(.noSpace) }
        let fits = hasRoom(for: Quota.cost(request))
        if request.lease != 0, !leases.contains(request.lease) { return .refused(.leaseNotFound) }
        var transaction = WriteTransaction(store)
        scratch.removeAll(keepingAtMost: 1 << 20)
        var rows = rows
        let refusal = try put(request, &transaction, .top, &rows, into: &scratch)
        transaction.finish()
        if let refusal { return .refused(refusal) }
        // Over the quota the write is kept, as it is on every member, but its author learns that there is no room.
        return fits ? ApplyReply(scratch.array(), rows) : .refused(.noSpace)
    }

    /// Stores one value inside a transaction and encodes its `PutResponse`; a refusal leaves nothing behind.
    private func put(
        _ request: PutRequest, _ transaction: inout WriteTransaction, _ place: ResponsePlace, _ rows: inout ResponseRows?,
        into writer: inout ByteWriter
    ) throws(StoreError) -> EtcdError? {
        var value = request.value
        var lease = request.lease
        let current = transaction.readRevision
        if request.ignoreValue || request.ignoreLease {
            var reader = try transaction.reader()
            let previous = try request.key.withBytes { key throws(StoreError) in try reader.get(key, at: current) }
            guard let previous else { return .keyNotFound }
            let row = try parse(previous)
            if request.ignoreValue { value = [UInt8](row.value) }
            if request.ignoreLease { lease = row.lease }
        }
        encodeHeader(place, revision: store.currentRevision + 1, into: &writer)
        if request.prevKv, rows != nil {
            var reader = try transaction.reader()
            try rows?.writePrevious(
                key: request.key, rangeEnd: [], .overwritten, from: &reader, current: current, view: store.publish, into: &writer)
        }
        let revision: Int64 = value.withUnsafeBytes { transaction.put(request.key, value: $0, lease: lease) }
        counts.puts += 1
        counts.putBytes += UInt64(request.key.count + value.count)
        leases.move(request.key, to: lease, at: revision)
        return nil
    }

    func deleteRange(_ request: DeleteRangeRequest, _ rows: ResponseRows?) throws(StoreError) -> ApplyReply {
        var transaction = WriteTransaction(store)
        scratch.removeAll(keepingAtMost: 1 << 20)
        var rows = rows
        try deleteRange(request, &transaction, .top, &rows, into: &scratch)
        transaction.finish()
        return ApplyReply(scratch.array(), rows)
    }

    private func deleteRange(
        _ request: DeleteRangeRequest, _ transaction: inout WriteTransaction, _ place: ResponsePlace,
        _ rows: inout ResponseRows?, into writer: inout ByteWriter
    ) throws(StoreError) {
        let range = KeyRange(key: request.key, rangeEnd: request.rangeEnd)
        var previous = ByteWriter(capacity: 16)
        if request.prevKv, rows != nil {
            var reader = try transaction.reader()
            try rows?.writePrevious(
                key: request.key, rangeEnd: request.rangeEnd, .deleted, from: &reader, current: transaction.readRevision,
                view: store.publish, into: &previous)
        }
        let deleted = transaction.delete(range)
        for key in deleted { leases.move(key, to: 0) }
        counts.deletes += 1
        encodeHeader(place, revision: transaction.readRevision, into: &writer)
        writer.field(2, Int64(deleted.count))
        previous.withBytes { writer.append($0) }
    }

    func transaction(_ request: TxnRequest, _ rows: ResponseRows?) throws(StoreError) -> ApplyReply {
        let cost = Quota.cost(request)
        if alarms.isRaised(.nospace), cost > 0 { return .refused(.noSpace) }
        let fits = cost == 0 || hasRoom(for: cost)
        var reader = try store.liveReader()
        var path = try TransactionPath.decide(request, &reader, current: store.currentRevision)
        for checks in TransactionChecks.passes(membership) {
            var swept = SweptKeys()
            if let refusal = try whyNot(request, checks, &path, &swept, &reader) { return .refused(refusal) }
            path.rewind()
        }
        let operations = counts.operations
        var body = ByteWriter(capacity: 256)
        var transaction = WriteTransaction(store)
        var rows = rows
        try execute(request, &path, &transaction, &rows, into: &body)
        if counts.operations > operations + 1 { counts.transactions += 1 }
        let revision = transaction.readRevision
        transaction.finish()
        guard fits else { return .refused(.noSpace) }
        scratch.removeAll(keepingAtMost: 1 << 20)
        encodeHeader(.top, revision: revision, into: &scratch)
        body.withBytes { scratch.append($0) }
        return ApplyReply(scratch.array(), rows, isTransaction: true)
    }

    /// Everything that could fail is checked along the chosen path before anything is changed.
    private func whyNot(
        _ request: TxnRequest, _ checks: TransactionChecks, _ path: inout TransactionPath, _ swept: inout SweptKeys,
        _ reader: inout Reader
    ) throws(StoreError) -> EtcdError? {
        for operation in path.take() ? request.success : request.failure {
            switch operation.request {
            case .requestPut(let put) where checks.contains(.puts):
                if swept.lacksValue(of: put) { return .keyNotFound }
                if let refusal = try whyNot(put, &reader) { return refusal }
            case .requestRange(let range) where checks.contains(.ranges):
                if range.revision > store.currentRevision { return .futureRevision }
                if range.revision != 0, range.revision < store.compactRevision { return .compacted }
            case .requestTxn(let nested):
                if let refusal = try whyNot(nested, checks, &path, &swept, &reader) { return refusal }
            case .requestDeleteRange(let delete): swept.add(delete)
            case .requestPut, .requestRange, nil: break
            }
        }
        return nil
    }

    private func whyNot(_ put: PutRequest, _ reader: inout Reader) throws(StoreError) -> EtcdError? {
        let hasNoLease = put.lease != 0 && !leases.contains(put.lease)
        // From 3.7 on etcd asks for the lease before it asks for the key.
        if hasNoLease, membership.isAtLeast(3, 7) { return .leaseNotFound }
        if put.ignoreValue || put.ignoreLease {
            let current = store.currentRevision
            let previous = try put.key.withBytes { key throws(StoreError) in try reader.get(key, at: current) }
            if previous == nil { return .keyNotFound }
        }
        return hasNoLease ? .leaseNotFound : nil
    }

    /// Encodes everything of a `TxnResponse` after its header.
    private func execute(
        _ request: TxnRequest, _ path: inout TransactionPath, _ transaction: inout WriteTransaction,
        _ rows: inout ResponseRows?, into writer: inout ByteWriter
    ) throws(StoreError) {
        let succeeded = path.take()
        writer.field(2, succeeded)
        for operation in succeeded ? request.success : request.failure {
            try writer.message(3) { writer throws(StoreError) in
                try execute(operation, &path, &transaction, &rows, into: &writer)
            }
        }
    }

    private func execute(
        _ operation: RequestOp, _ path: inout TransactionPath, _ transaction: inout WriteTransaction,
        _ rows: inout ResponseRows?, into writer: inout ByteWriter
    ) throws(StoreError) {
        switch operation.request {
        case .requestRange(let range):
            var reader = try transaction.reader()
            let current = transaction.readRevision
            counts.ranges += 1
            try writer.message(1) { writer throws(StoreError) in
                try rows?.writeRange(
                    RangeQuery(range, knowsLeases: !membership.isAtLeast(3, 7)), from: &reader, current: current,
                    view: store.publish, into: &writer)
            }
        case .requestPut(let put):
            try writer.message(2) { writer throws(StoreError) in
                // All puts were checked before the transaction began. Without an error half of it would stay.
                if let refusal = try self.put(put, &transaction, .insideTransaction, &rows, into: &writer) {
                    throw .corrupt("a transaction cannot be executed: \(refusal.message)")
                }
            }
        case .requestDeleteRange(let delete):
            try writer.message(3) { writer throws(StoreError) in
                try deleteRange(delete, &transaction, .insideTransaction, &rows, into: &writer)
            }
        case .requestTxn(let nested):
            return try writer.message(4) { writer throws(StoreError) in
                writer.message(1) { _ in }
                try execute(nested, &path, &transaction, &rows, into: &writer)
            }
        case nil: return
        }
        rows?.endOperation()
    }

    private func encodeHeader(_ place: ResponsePlace, revision: Int64, into writer: inout ByteWriter) {
        var header = place == .top ? self.header : ResponseHeader()
        header.revision = revision
        writer.message(1) { header.encode(into: &$0) }
    }

    public func hasRoom(for cost: Int) -> Bool {
        guard let quota = settings.quota else { return true }
        return pageFileInUse + Int64(cost) < quota
    }

    private func parse(_ stored: UnsafeRawBufferPointer) throws(StoreError) -> StoredKeyValue {
        do throws(DecodeError) { return try StoredKeyValue(stored) } catch {
            throw .corrupt("a stored key-value cannot be decoded: \(error)")
        }
    }
}
