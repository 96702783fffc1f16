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
    private(set) lazy var ranges: any GRPCStreamHandler = RangeHandler(
        member, counts, behavesAsMinor: limits.behavesAsMinor)
    private(set) lazy var puts = UnaryHandler { [unowned self] in put($0, $1) }
    private(set) lazy var deletions = UnaryHandler { [unowned self] in deleteRange($0, $1) }
    private(set) lazy var transactions = UnaryHandler { [unowned self] in transaction($0, $1) }
    private(set) lazy var compactions = UnaryHandler(CompactionRequest.self) { [unowned self] in compact($0, $1) }

    init(_ member: LoopMember, _ limits: ClientLimits, _ counts: LoopCounts) {
        self.counts = counts
        self.member = member
        self.limits = limits
    }

    private func put(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        do {
            let request = try BorrowedPutRequest(message)
            try RequestCheck.put(request)
            if let refusal = member.whyNoRoom(for: Quota.cost(request)) { return stream.refuse(refusal) }
            // The message is lent, and the question may be asked again later.
            let access: Refusal? = hasUsers ? { [put = request.withoutValue] in $0.refusal(of: put) } : nil
            if request.isCanonical { return try propose(message, as: .put, stream, refusal: access) }
            try PutRequest(decoding: message).encoded().withUnsafeBytes { try propose($0, as: .put, stream, refusal: access) }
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
            if !isChanged, CanonicalForm.holds(message, as: .deleteRange) {
                return try propose(message, as: .deleteRange, stream, refusal: access)
            }
            try request.encoded().withUnsafeBytes { try propose($0, as: .deleteRange, stream, refusal: access) }
        } catch let error as EtcdError {
            stream.refuse(error)
        } catch {
            stream.refuseMalformed(error)
        }
    }

    private func transaction(_ message: UnsafeRawBufferPointer, _ stream: GRPCStream) {
        do {
            let request = try TxnRequest(decoding: message)
            try RequestCheck.transaction(
                request, limit: limits.transactionOperations, sortOptions: limits.behavesAsMinor >= 6)
            if let readOnly = ReadOnlyTransaction(request, knowsLeases: limits.behavesAsMinor < 7) {
                return member.whenReadable(serializable: readOnly.isSerializable, stream) { [unowned self] in
                    if member.permits(stream, { $0.refusal(of: request) }) { answer(readOnly, stream) }
                }
            }
            var straight = request
            let isChanged = straight.straighten()
            try write(straight, isChanged ? nil : message, stream)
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
        if cost > 0, !request.putsAtTheTop, member.published.status.isRaised(.nospace) { throw .noSpace }
        let access: Refusal? = hasUsers ? { $0.refusal(of: request) } : nil
        if let sheltered = ShelteredTransaction(request) {
            return try sheltered.request.encoded().withBytes { (bytes) throws(EtcdError) in
                try propose(bytes, as: .txn, stream, sheltered: sheltered, refusal: access)
            }
        }
        // Repeated fields are read differently by Go's decoders of different releases, so such bytes must not enter the log.
        if let message, CanonicalForm.holds(message, as: .txn) { return try propose(message, as: .txn, stream, refusal: access) }
        try request.encoded().withBytes { (bytes) throws(EtcdError) in try propose(bytes, as: .txn, stream, refusal: access) }
    }

    private func answer(_ transaction: ReadOnlyTransaction, _ stream: GRPCStream) {
        var output = ByteWriter(capacity: 1024)
        member.reading(stream) { reader, published in
            let ranges = try transaction.encode(header: published.status.header, from: &reader, into: &output)
            counts.countTransaction(ofRanges: ranges)
            output.withBytes { stream.answer(encoded: $0) }
        }
    }

    private func compact(_ request: CompactionRequest, _ stream: GRPCStream) {
        if member.published.status.isRaised(.corrupt) { return stream.refuse(.corrupt) }
        member.propose(.compaction(request), for: stream, afterCompaction: request.physical) { stream.answer($0) }
    }

    /// Why somebody may not have a request carried out.
    private typealias Refusal = (UserAccess) -> EtcdError?

    /// Without users nobody is asked, and puts are spared the question.
    private var hasUsers: Bool { member.published.hasUsers }

    /// `message`: in its canonical form.
    ///
    /// `refusal`: why whoever calls may not do it. It is judged when the entry is applied, too, by then of some members of etcd by less: of a
    /// writing transaction 3.5 and 3.6 leave the ranges at its top out before they look, and with a full quota 3.5 does not look at all. What is
    /// refused here enters nobody's log.
    private func propose(
        _ message: UnsafeRawBufferPointer, as kind: InternalRaftRequest.Payload, _ stream: GRPCStream,
        sheltered: ShelteredTransaction? = nil, refusal: Refusal?
    ) throws(EtcdError) {
        let caller = try member.caller(of: stream)
        guard let refusal, isRefused(caller, refusal) else {
            return try propose(message, as: kind, by: caller, stream, sheltered)
        }
        // This member may not have heard of a permission yet that others know of.
        let message = Array(message)
        member.whenCurrent(serializable: false, stream) { [self] in
            guard stream.isOpen else { return }
            do throws(EtcdError) {
                let caller = try member.caller(of: stream)
                if let reason = refusal(caller.access(member.published.status.authentication)) { throw reason }
                try message.withBytes { (bytes) throws(EtcdError) in try propose(bytes, as: kind, by: caller, stream, sheltered) }
            } catch {
                stream.refuse(error)
            }
        }
    }

    private func isRefused(_ caller: Caller, _ refusal: Refusal) -> Bool {
        let table = member.published.status.authentication
        return table.isEnabled && refusal(caller.access(table)) != nil
    }

    private func propose(
        _ message: UnsafeRawBufferPointer, as kind: InternalRaftRequest.Payload, by caller: Caller, _ stream: GRPCStream,
        _ sheltered: ShelteredTransaction?
    ) throws(EtcdError) {
        if member.published.status.isRaised(.corrupt) { throw .corrupt }
        let id = member.nextRequestID()
        let header = RequestHeader(id: id, username: caller.user, authRevision: caller.authRevision)
        let payload = InternalRaftRequest.wrap(message, as: kind, header: header)
        if payload.count > limits.requestBytes { throw .requestTooLarge }
        // Transactions may read, and deletions remove, a great many keys.
        member.submit(.propose(payload: payload, id: id, afterCompaction: false)) {
            answer in
            if let sheltered, case .applied(.response(let bytes)) = answer, let response = try? TxnResponse(decoding: bytes) {
                stream.answer(sheltered.answer(response))
            } else {
                stream.answer(answer)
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
        (success + failure).contains { if case .requestPut = $0.request { true } else { false } }
    }
}

extension LoopMember {
    /// Runs `body` as ``whenCurrent(serializable:_:_:)`` does, unless what this member stores is known to be wrong: then nothing of it
    /// is shown. etcd shows it.
    func whenReadable(serializable: Bool, _ stream: GRPCStream, _ body: @escaping () -> Void) {
        if published.status.isKnownCorrupt { return stream.refuse(.corrupt) }
        whenCurrent(serializable: serializable, stream, body)
    }

    /// Runs `body` once a read is as fresh as was asked for: at once where the published state is the newest there can be.
    func whenCurrent(serializable: Bool, _ stream: GRPCStream, _ body: @escaping () -> Void) {
        if isCurrent() || serializable { return body() }
        submit(.readIndex) { answer in
            if case .refused(let error) = answer { stream.refuse(error) } else { body() }
        }
    }

    /// Goes on to the newest published state, and tells whether no member can have a newer one.
    func isCurrent() -> Bool {
        leaveOldState()
        return published.status.readsAreLinearizable && port.stall == nil
    }

    /// Lends a reader and answers the errors of reading.
    func reading(_ stream: GRPCStream, _ body: (inout Reader, Published) throws -> Void) {
        do { try withReader(body) } catch StoreError.compacted {
            stream.refuse(.compacted)
        } catch StoreError.futureRevision {
            stream.refuse(.futureRevision)
        } catch {
            port.fail("\(error)")
            stream.refuse(.corrupt)
        }
    }

    /// Proposes a request as it was understood, not in the bytes that it came in: what is in the log nobody can refuse any more, so no byte
    /// gets there that a member might not be able to read.
    func propose(
        _ request: InternalRaftRequest.Request, by caller: Caller, afterCompaction: Bool = false,
        _ completion: @escaping Completion
    ) {
        let id = nextRequestID()
        let header = RequestHeader(id: id, username: caller.user, authRevision: caller.authRevision)
        let payload = InternalRaftRequest(header: header, request: request).encoded()
        guard payload.count <= longestProposal else { return completion(.refused(.requestTooLarge)) }
        submit(.propose(payload: payload, id: id, afterCompaction: afterCompaction), completion)
    }

    /// The same for whoever makes a call, which ends here if that is not clear.
    func propose(
        _ request: InternalRaftRequest.Request, for stream: GRPCStream, afterCompaction: Bool = false,
        _ completion: @escaping Completion
    ) {
        do throws(EtcdError) {
            propose(request, by: try caller(of: stream), afterCompaction: afterCompaction, completion)
        } catch {
            stream.refuse(error)
        }
    }

    /// A write over the quota is refused before it costs the cluster anything, and the alarm is raised that tells everybody.
    func whyNoRoom(for cost: Int) -> EtcdError? {
        let status = published.status
        guard cost > 0, let quota = status.quota,
            Quota.taken(of: quota, size: status.pageFileSize, inUse: status.pageFileSizeInUse) + Int64(cost) >= quota
        else { return nil }
        if !status.isRaised(.nospace) {
            propose(.alarm(AlarmRequest(action: .activate, memberID: status.memberID, alarm: .nospace)), by: .nobody) { _ in }
        }
        return .noSpace
    }
}
