import EtcdAPI
import GRPC
import MVCC
import Member
import StateMachine

/// Refuses requests that would cost too much, before they are proposed.
extension LoopMember {
    /// Calls `body` with ``TransactionCost/work(of:_:)``, unless the call is refused. That happens at once, unless it needs the disk.
    func estimateWork(of request: TxnRequest, _ stream: GRPCStream, _ body: @escaping (Int) -> Void) {
        guard TransactionCost.mayCauseWork(request) else { return body(0) }
        func admit(_ work: Int) {
            guard work > TransactionCost.workLimit(keyCount: published.status.keyCount) else { return body(work) }
            stream.connection?.account.report(.refused, cause: "an expensive transaction")
            stream.finish(GRPCStatus(.resourceExhausted, "etcdserver: the transaction compares or rewrites too much data"))
        }
        var cached: Int?
        reading(stream) { reader, _ in
            cached = try reader.ifCached { reader throws(StoreError) in try TransactionCost.work(of: request, &reader) }
        }
        if let cached { return admit(cached) }
        read(for: stream, on: .cacheMisses, holding: 2 * stream.summary.receivedBytes) { [view = published.view] in
            var reader: Reader = try view.reader()
            return try TransactionCost.work(of: request, &reader)
        } done: { [self] result in
            guard stream.isOpen else { return }
            do { admit(try result.get()) } catch { refuse(stream, afterReading: error) }
        }
    }

    /// False if the response certainly fits into one gRPC message.
    func mayHaveOversizedResponse(_ request: TxnRequest) -> Bool {
        // Changes that are not in the page file yet count too.
        let storeBytes = Int(clamping: published.status.pageFileSizeInUse) + (64 << 20)
        let bound = TransactionCost.responseBound(
            of: request, valueBytes: min(longestProposal, storeBytes), storeBytes: storeBytes)
        return GRPCStatus(ofMessageLength: bound) != nil
    }

    /// Measures the response that `request` would have now, and calls `fits` unless the call was refused.
    func checkResponseSize(of request: TxnRequest, _ stream: GRPCStream, fits: @escaping () -> Void) {
        let view = published.view
        read(for: stream, holding: stream.summary.receivedBytes) { () throws -> StreamedResponse? in
            var reader = try view.reader()
            let reads = ReadOnlyTransaction(try TransactionCost.reads(of: request, &reader))
            let reply = try reads?.execute(header: ResponseHeader(), on: view, &reader, inlineBytes: 0).reply
            guard case .deferred(let response) = reply else { return nil }
            return try StreamedResponse(response)
        } done: { [self] result in
            // Errors are for the state machine to find: this member may be behind.
            guard case .success(let response?) = result else { return fits() }
            measure(response, stream, fits: fits)
        }
    }

    private func measure(_ response: StreamedResponse, _ stream: GRPCStream, fits: @escaping () -> Void) {
        read(for: stream, holding: response.restingBytes + stream.summary.receivedBytes) {
            () throws -> (StreamedResponse, Int?) in
            var response = response
            let length = try response.measure(limit: Int(Int32.max))
            return (response, length)
        } done: { [self] result in
            switch result {
            case .success((let response, nil)): measure(response, stream, fits: fits)
            case .success((_, let length?)):
                guard let refusal = GRPCStatus(ofMessageLength: length) else { return fits() }
                stream.connection?.account.report(.refused, cause: "a large response")
                stream.finish(refusal)
            case .failure(let error): refuse(stream, afterReading: error)
            }
        }
    }
}
