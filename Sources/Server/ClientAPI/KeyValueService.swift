import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import StateMachine

/// `etcdserverpb.KV`.
final class KeyValueService {
    private let member: LoopMember
    private let limits: ClientLimits
    private let counts: LoopCounts
    let responses: LargeResponses
    private(set) lazy var ranges: any GRPCStreamHandler = RangeHandler(
        member, responses, counts, behavesAsMinor: limits.behavesAsMinor)
    private(set) lazy var puts = KeyValueHandler(responses) { [unowned self] in put($0, $1) }
    private(set) lazy var deletions = KeyValueHandler(responses) { [unowned self] in deleteRange($0, $1) }
    private(set) lazy var transactions = KeyValueHandler(responses) { [unowned self] in transaction($0, $1) }
    private(set) lazy var compactions = UnaryHandler(CompactionRequest.self) { [unowned self] in compact($0, $1) }

    init(_ member: LoopMember, _ limits: ClientLimits, _ counts: LoopCounts) {
        self.counts = counts
        self.member = member
        self.limits = limits
        responses = LargeResponses(member)
    }

    var knowsLeases: Bool { limits.behavesAsMinor < 7 }

    func isValid(_ request: TxnRequest) -> Bool {
        (try? RequestCheck.transaction(
            request, limit: limits.transactionOperations, sortOptions: limits.behavesAsMinor >= 6)) != nil
    }

    /// A shorter transaction takes little memory, whatever it holds.
    private static let smallTransactionBytes: Int = 16 << 10

    /// To be called before a transaction is decoded. False if the call has been refused.
    ///
    /// - Parameter message: borrowed, and not kept.
    func admitsDecoding(ofTransaction message: UnsafeRawBufferPointer, _ stream: GRPCStream) -> Bool {
        guard message.count > Self.smallTransactionBytes else { return true }
        do throws(DecodeError) {
            let census = try TransactionCensus(message)
            if census.requiredLimit > limits.transactionOperations {
                stream.refuse(.tooManyOps)
            } else if let account = stream.connection?.account, !account.admitsLarge(census.decodedBytes) {
                account.report(.refused, cause: "operations of a transaction")
                stream.finish(.overBudget)
            } else {
                return true
            }
        } catch {
            stream.refuseMalformed(error)
        }
        return false
    }

    private func put(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        do {
            let request = try BorrowedPutRequest(message)
            try RequestCheck.put(request)
            if let refusal = member.whyNoRoom(for: Quota.cost(request)) { return stream.refuse(refusal) }
            // The message is lent, and the question may be asked again later.
            let access: Refusal? = hasUsers ? { [put = request.withoutValue] in $0.refusal(of: put) } : nil
            let write = Write(kind: .put, refusal: access, quotaCost: Quota.cost(request))
            if request.ignoreValue {
                let put: PutRequest = try PutRequest(decoding: message)
                return propose(
                    put.encoded(), write, withWorkOf: TxnRequest(success: [RequestOp(request: .requestPut(put))]), stream)
            }
            if request.isCanonical { return try propose(message, write, stream) }
            try PutRequest(decoding: message).encoded().withUnsafeBytes { try propose($0, write, stream) }
        } catch let error as EtcdError {
            stream.refuse(error)
        } catch {
            stream.refuseMalformed(error)
        }
    }

    private func deleteRange(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        do {
            var request = try DeleteRangeRequest(decoding: message)
            try RequestCheck.deleteRange(request)
            let isChanged = request.straighten()
            let access: Refusal? = hasUsers ? { [request] in $0.refusal(of: request) } : nil
            let reads = request.prevKv ? TxnRequest(success: [RequestOp(request: .requestDeleteRange(request))]) : nil
            let write = Write(kind: .deleteRange, refusal: access, reads: reads)
            if !isChanged, CanonicalForm.holds(message, as: .deleteRange) { return try propose(message, write, stream) }
            try request.encoded().withUnsafeBytes { try propose($0, write, stream) }
        } catch let error as EtcdError {
            stream.refuse(error)
        } catch {
            stream.refuseMalformed(error)
        }
    }

    private func transaction(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        guard admitsDecoding(ofTransaction: message, stream) else { return }
        do {
            var request: TxnRequest = try TxnRequest(decoding: message)
            try RequestCheck.transaction(
                request, limit: limits.transactionOperations, sortOptions: limits.behavesAsMinor >= 6)
            if let readOnly = ReadOnlyTransaction(request, knowsLeases: knowsLeases) {
                return member.whenReadable(serializable: readOnly.isSerializable, stream) { [unowned self, request] in
                    member.inlineReads.run(for: stream, member) { [unowned self] in
                        guard member.permits(stream, { $0.refusal(of: request) }) else { return }
                        member.estimateWork(of: request, stream) { [unowned self] in answer(readOnly, work: $0, stream) }
                    }
                }
            }
            let isChanged: Bool = request.straighten()
            try write(request, isChanged ? nil : message, stream)
        } catch let error as EtcdError {
            stream.refuse(error)
        } catch {
            stream.refuseMalformed(error)
        }
    }

    /// `message`: the request as it came, unless it has been changed.
    private func write(_ request: TxnRequest, _ message: UnsafeRawBufferPointer?, _ stream: GRPCStream) throws(EtcdError) {
        let cost = Quota.cost(request)
        if let refusal = member.whyNoRoom(for: cost) { throw refusal }
        // Older members would carry it out while the alarm is raised, and newer ones not.
        if cost > 0, !request.putsAtTheTop, member.published.hasNoSpaceAlarm { throw .noSpace }
        let access: Refusal? = hasUsers ? { $0.refusal(of: request) } : nil
        let write = Write(kind: .txn, refusal: access, quotaCost: cost, reads: request, sheltered: ShelteredTransaction(request))
        if TransactionCost.mayCauseWork(request) {
            return propose((write.sheltered?.request ?? request).encoded(), write, withWorkOf: request, stream)
        }
        // Repeated fields are read differently by Go's decoders of different releases, so such bytes must not enter the log.
        if write.sheltered == nil, let message, CanonicalForm.holds(message, as: .txn) {
            return try propose(message, write, stream)
        }
        try (write.sheltered?.request ?? request).encoded().withBytes { (bytes) throws(EtcdError) in
            try propose(bytes, write, stream)
        }
    }

    /// Compares that cause more work than this are evaluated off the loop.
    private static let mostWorkOnLoop = 32 << 10

    private func answer(_ transaction: ReadOnlyTransaction, work: Int, _ stream: GRPCStream) {
        let inlineBytes = LargeResponses.inlineBytes(for: stream)
        let send = { [unowned self] (result: (reply: ApplyReply, ranges: Int)) in
            counts.countTransaction(ofRanges: result.ranges)
            guard case .deferred(let response) = result.reply else { return stream.answer(.applied(result.reply)) }
            responses.send(response, on: stream)
        }
        member.reading(stream) { reader, published in
            let (header, view) = (published.status.header, published.view)
            let isCheap: Bool = work <= Self.mostWorkOnLoop
            if isCheap {
                let result: (reply: ApplyReply, ranges: Int)? = try reader.ifCached { reader throws(StoreError) in
                    try transaction.execute(header: header, on: view, &reader, inlineBytes: inlineBytes)
                }
                if let result { return send(result) }
            }
            execute(transaction, header: header, on: view, isCheap ? .cacheMisses : .bulk, stream, send)
        }
    }

    /// On the bulk pool, compares are evaluated in steps, so that other tenants have turns in between.
    private func execute(
        _ transaction: ReadOnlyTransaction, header: ResponseHeader, on view: ReadView, _ pool: ReadPool, _ stream: GRPCStream,
        _ send: @escaping ((reply: ApplyReply, ranges: Int)) -> Void
    ) {
        member.read(for: stream, on: pool, holding: stream.summary.receivedBytes) {
            () throws -> (ReadOnlyTransaction, (reply: ApplyReply, ranges: Int)?) in
            var (rest, reader): (ReadOnlyTransaction, Reader) = (transaction, try view.reader())
            if pool == .bulk, try rest.evaluateNextCompare(&reader) { return (rest, nil) }
            return (rest, try rest.execute(header: header, on: view, &reader, inlineBytes: 0))
        } done: { [unowned self] result in
            switch result {
            case .success((let rest, nil)): execute(rest, header: header, on: view, pool, stream, send)
            case .success((_, let response?)): send(response)
            case .failure(let error): member.refuse(stream, afterReading: error)
            }
        }
    }

    private func compact(_ request: CompactionRequest, _ stream: GRPCStream) {
        if member.published.hasCorruptAlarm { return stream.refuse(.corrupt) }
        member.propose(.compaction(request), for: stream, afterCompaction: request.physical) { stream.answer($0) }
    }

    /// Why somebody may not have a request carried out.
    private typealias Refusal = (UserAccess) -> EtcdError?

    /// Without users nobody is asked, and puts are spared the question.
    private var hasUsers: Bool { member.published.hasUsers }

    /// What is known of a write beside its bytes.
    private struct Write {
        let kind: InternalRaftRequest.Payload
        /// Why whoever calls may not do it. It is judged when the entry is applied, too, by then of some members of etcd by less: of a writing
        /// transaction 3.5 and 3.6 leave the ranges at its top out before they look, and with a full quota 3.5 does not look at all. What is
        /// refused here enters nobody's log.
        let refusal: Refusal?
        var quotaCost: Int = 0
        /// See ``TransactionCost/work(of:_:)``.
        var work = 0
        /// The request as a transaction, if its response may be large.
        var reads: TxnRequest?
        var sheltered: ShelteredTransaction?
    }

    private func propose(_ message: [UInt8], _ write: Write, withWorkOf request: TxnRequest, _ stream: GRPCStream) {
        member.estimateWork(of: request, stream) { [unowned self] work in
            var write: Write = write
            write.work = work
            do throws(EtcdError) {
                try message.withBytes { (bytes) throws(EtcdError) in try propose(bytes, write, stream) }
            } catch {
                stream.refuse(error)
            }
        }
    }

    /// `message`: in its canonical form.
    private func propose(_ message: UnsafeRawBufferPointer, _ write: Write, _ stream: GRPCStream) throws(EtcdError) {
        let caller = try member.caller(of: stream)
        guard let refusal = write.refusal, isRefused(caller, refusal) else {
            return try propose(message, write, by: caller, stream)
        }
        // This member may not have heard of a permission yet that others know of.
        let message = Array(message)
        member.whenCurrent(serializable: false, stream, holding: message.count) { [self] in
            do throws(EtcdError) {
                let caller = try member.caller(of: stream)
                if let reason = refusal(caller.access(member.published.status.authentication)) { throw reason }
                try message.withBytes { (bytes) throws(EtcdError) in try propose(bytes, write, by: caller, stream) }
            } catch {
                stream.refuse(error)
            }
        }
    }

    private func isRefused(_ caller: Caller, _ refusal: Refusal) -> Bool {
        let table = member.published.status.authentication
        return table.isEnabled && refusal(caller.access(table)) != nil
    }

    private func propose(_ message: UnsafeRawBufferPointer, _ write: Write, by caller: Caller, _ stream: GRPCStream)
        throws(EtcdError)
    {
        if member.published.hasCorruptAlarm { throw .corrupt }
        let id = member.nextRequestID()
        let header = RequestHeader(id: id, username: caller.user, authRevision: caller.authRevision)
        let payload = InternalRaftRequest.wrap(message, as: write.kind, header: header)
        if payload.count > limits.requestBytes { throw .requestTooLarge }
        let readWork: Int = write.reads.map { TransactionCost.readWork(of: $0, member.published.view) } ?? 0
        var origin = ProposalOrigin(caller, stream, extraCost: write.work + readWork)
        origin.quotaCost = write.quotaCost
        let sheltered = write.sheltered
        guard let reads = write.reads, member.mayHaveOversizedResponse(reads) else {
            return submit(payload, id: id, origin, sheltered, stream)
        }
        member.checkResponseSize(of: reads, stream) { [unowned self] in submit(payload, id: id, origin, sheltered, stream) }
    }

    private func submit(
        _ payload: [UInt8], id: UInt64, _ origin: ProposalOrigin, _ sheltered: ShelteredTransaction?, _ stream: GRPCStream
    ) {
        guard stream.isOpen else { return }
        let command = MemberCommand.propose(payload: payload, id: id, afterCompaction: false)
        stream.noteSubmitted()
        member.submit(command, for: stream, holding: payload.count, origin: origin) { [responses] answer in
            if case .applied(let reply) = answer, !reply.isRefusal { stream.noteApplied() }
            switch answer {
            case .applied(.deferred(var response)):
                if let sheltered, let skeleton = try? TxnResponse(decoding: response.skeleton) {
                    response.skeleton = sheltered.answer(skeleton).encoded()
                }
                responses.send(response, on: stream)
            case .applied(.response(let bytes)):
                guard let sheltered, let response = try? TxnResponse(decoding: bytes) else { return stream.answer(answer) }
                stream.answer(sheltered.answer(response))
            default: stream.answer(answer)
            }
        }
    }
}

extension BorrowedPutRequest {
    /// What permissions depend on.
    fileprivate var withoutValue: PutRequest { PutRequest(key: Array(key), lease: lease, prevKv: prevKv) }
}

extension TxnRequest {
    /// A put is among the operations themselves: members of every release count it.
    fileprivate var putsAtTheTop: Bool {
        func isPut(_ operation: RequestOp) -> Bool { if case .requestPut = operation.request { true } else { false } }
        return success.contains(where: isPut) || failure.contains(where: isPut)
    }
}
