import Activity
import Bytes
import EtcdAPI
import GRPC
import Host
import MVCC
import Member
import NIOCore
import StateMachine
import Tenants

/// Holds one call to its tenant's rates and its prefixes' quotas, before its handler sees the request.
final class LimitedCall: GRPCStreamHandler {
    private let member: LoopMember
    private let keyValues: KeyValueService
    private let limits: LimitEnforcer
    private let procedure: Procedure
    private let handler: any GRPCStreamHandler
    private var isRefused: Bool = false

    init(
        _ member: LoopMember, _ keyValues: KeyValueService, _ limits: LimitEnforcer, _ procedure: Procedure,
        _ handler: any GRPCStreamHandler
    ) {
        (self.member, self.limits, self.procedure, self.handler) = (member, limits, procedure, handler)
        self.keyValues = keyValues
    }

    /// Otherwise the connection, which may be shared, would be charged for a request that has not been kept.
    var takesManyMessages: Bool { isRefused }

    // The pointer is the protocol's. Here and below, it is copied if the request has to wait.
    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        guard !isRefused else { return }
        member.leaveOldState()
        guard procedure != .kvTxn || keyValues.admitsDecoding(ofTransaction: message, stream) else { return }
        var request: LimitedRequest = LimitedRequest(procedure, message)
        guard let tenant = member.tenant(of: stream) else { return handler.received(message, on: stream) }
        if request.write?.isDelete == true { return checkDelete(request, message, tenant, stream) }
        guard let keys = request.write?.rewrittenKeys, !keys.isEmpty else { return checkRates(request, message, tenant, stream) }
        let copy: [UInt8] = Array(message)
        let rewrites: [RequestOp] = keys.map { RequestOp(request: .requestPut(PutRequest(key: $0, ignoreValue: true))) }
        member.estimateWork(of: TxnRequest(success: rewrites), stream) { [self] bytes in
            request.demand.writtenBytes += bytes
            copy.withBytes { checkRates(request, $0, tenant, stream) }
        }
    }

    // MARK: Rates

    private func checkDelete(_ request: LimitedRequest, _ message: UnsafeRawBufferPointer, _ tenant: Tenant, _ stream: GRPCStream)
    {
        guard limits.limitsWrites(of: tenant), var transaction = request.write?.transaction else {
            return handler.received(message, on: stream)
        }
        _ = transaction.straighten()
        let copy: [UInt8] = Array(message)
        LimitedDelete(
            member: member, keyValues: keyValues, limits: limits, procedure: procedure, request: transaction,
            size: request.demand.writtenBytes, tenant: tenant, stream: stream
        ) { [self] isExempt in
            copy.withBytes { isExempt ? handler.received($0, on: stream) : checkRates(request, $0, tenant, stream) }
        }.start()
    }

    private func checkRates(_ request: LimitedRequest, _ message: UnsafeRawBufferPointer, _ caller: Tenant, _ stream: GRPCStream)
    {
        var tenant: Tenant = caller
        switch limits.admit(request.demand, from: &tenant) {
        case .proceed: checkQuotas(request.write, message, tenant, stream)
        case .wait(let delay):
            let copy: [UInt8] = Array(message)
            wait(delay, tenant, holding: copy.count, stream) { [self, tenant] in
                copy.withBytes { checkQuotas(request.write, $0, tenant, stream) }
            }
        case .refuse(let exceeded, let delay):
            isRefused = true
            let text: String = limits.refusal(for: exceeded, of: tenant)
            guard let delay else { return stream.exhaust(text) }
            wait(delay, tenant, holding: 0, stream) { stream.exhaust(text) }
        }
    }

    private func wait(
        _ delay: Instant.Span, _ tenant: Tenant, holding size: Int, _ stream: GRPCStream, _ body: @escaping () -> Void
    ) {
        member.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(delay.nanoseconds)) { [self] in
            limits.endWait(of: tenant, holding: size)
            guard stream.isOpen else { return }
            stream.mark(\.began)
            member.leaveOldState()
            body()
            member.endBurst()
        }
    }

    // MARK: Quotas

    private var newestRevision: @Sendable () -> Int64 { { [port = member.port] in port.published.view.currentRevision } }

    private func checkQuotas(_ write: PlannedWrite?, _ message: UnsafeRawBufferPointer, _ tenant: Tenant, _ stream: GRPCStream) {
        guard let write, limits.quotas.apply(to: write), isPermitted(write, stream) else {
            return handler.received(message, on: stream)
        }
        var outcome: PrefixQuotas.Outcome?
        member.reading(stream) { reader, published in
            outcome = try reader.ifCached { reader throws(StoreError) in
                try limits.quotas.check(write, .brief, on: published.view, &reader, newestRevision: newestRevision)
            }
        }
        guard stream.isOpen else { return }
        if case .admitted(let reservation) = outcome { return pass(message, reservation, stream) }
        // This member may not have heard yet of the delete that has made space, or of the write that a compare expects.
        let copy: [UInt8] = Array(message)
        member.whenCurrent(serializable: false, stream, holding: copy.count) { [self] in
            member.estimateWork(of: write.transaction ?? TxnRequest(), stream) { [self] _ in decide(write, copy, tenant, stream) }
        }
    }

    private func decide(_ write: PlannedWrite, _ message: [UInt8], _ tenant: Tenant, _ stream: GRPCStream) {
        member.read(for: stream, on: .cacheMisses) { [port = member.port, quotas = limits.quotas, newestRevision] in
            let view: ReadView = port.published.view
            var reader: Reader = try view.reader()
            return try quotas.check(write, .thorough, on: view, &reader, newestRevision: newestRevision)
        } done: { [self] result in
            guard stream.isOpen else { return }
            switch result {
            case .success(.admitted(let reservation)): message.withBytes { pass($0, reservation, stream) }
            case .success(.refused(let exceeded)): stream.exhaust(limits.refusal(for: exceeded, of: tenant))
            case .success(.undecided): message.withBytes { pass($0, nil, stream) }
            case .failure(let error): member.refuse(stream, afterReading: error)
            }
        }
    }

    /// A write that its handler will refuse must not reserve another tenant's quota, nor reveal it.
    private func isPermitted(_ write: PlannedWrite, _ stream: GRPCStream) -> Bool {
        guard member.published.hasUsers else { return true }
        guard let access = (try? member.caller(of: stream))?.access(member.published.status.authentication) else { return false }
        if let transaction = write.transaction { return access.refusal(of: transaction) == nil }
        return write.puts.allSatisfy { access.refusal(.write, $0.key) == nil }
    }

    private func pass(_ message: UnsafeRawBufferPointer, _ reservation: PrefixQuotas.Reservation?, _ stream: GRPCStream) {
        if let reservation { stream.madeNotes.quotaReservation = reservation }
        handler.received(message, on: stream)
    }

    func drained(_ stream: GRPCStream) { handler.drained(stream) }

    func closed(_ stream: GRPCStream) {
        // Other deletes may be waiting for its claim.
        if let notes = stream.existingNotes, !notes.isPending { notes.quotaReservation = nil }
        handler.closed(stream)
    }
}
