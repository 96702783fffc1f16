import Activity
import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import NIOCore
import StateMachine
import Tenants

/// A delete of a tenant whose written bytes are limited. If it frees space, it is proposed whatever the tenant has written. If it
/// deletes nothing, it is answered as a linearizable read, so that it neither fails nor enters the log.
struct LimitedDelete {
    /// Larger requests are examined off the event loop.
    private static let mostBytesOnLoop: Int = 8 << 10

    let member: LoopMember
    let keyValues: KeyValueService
    let limits: LimitEnforcer
    let procedure: Procedure
    let request: TxnRequest
    let size: Int
    let tenant: Tenant
    let stream: GRPCStream
    /// Passes the request on, either to its handler or to the limits of an ordinary write.
    let pass: (_ isExempt: Bool) -> Void

    func start() {
        // Its handler refuses it.
        guard keyValues.isValid(request) else { return pass(true) }
        guard size <= member.longestProposal, !member.published.hasCorruptAlarm else { return pass(false) }
        examine(isCurrent: member.isCurrent())
    }

    /// This member may not have heard yet of a key, or of a permission.
    private func catchUp() {
        member.whenReadable(serializable: false, stream) { examine(isCurrent: true) }
    }

    private func examine(isCurrent: Bool) {
        member.estimateWork(of: request, stream) { work in
            if let refusal = member.refusalOfReading(stream, { $0.refusal(of: request) }) {
                guard isCurrent else { return catchUp() }
                return procedure == .kvTxn || procedure == .kvDeleteRange ? stream.refuse(refusal) : stream.fail(refusal)
            }
            let published: Published = member.published
            let knowsLeases: Bool = keyValues.knowsLeases
            let forecast: @Sendable (inout Reader) throws(StoreError) -> DeleteForecast = {
                [request, size] reader throws(StoreError) in
                try DeleteForecast(
                    request, size: size, header: published.status.header, on: published.view, &reader, knowsLeases: knowsLeases)
            }
            let isCheap: Bool = size + work <= Self.mostBytesOnLoop
            // An error recurs on the pool, and is reported from there.
            if isCheap, var reader = try? published.view.reader(), let cached = try? reader.ifCached(forecast) {
                return follow(cached, isCurrent: isCurrent)
            }
            member.read(for: stream, on: isCheap ? .cacheMisses : .bulk, holding: size) {
                var reader: Reader = try published.view.reader()
                return try forecast(&reader)
            } done: { result in
                do { follow(try result.get(), isCurrent: isCurrent) } catch { member.refuse(stream, afterReading: error) }
            }
        }
    }

    private func follow(_ forecast: DeleteForecast, isCurrent: Bool) {
        guard stream.isOpen else { return }
        switch forecast {
        case .frees(let freed) where !freed.isOutweighed: propose(freed, isCurrent: isCurrent)
        case _ where !isCurrent: catchUp()
        case .frees: pass(false)
        case .nothing(.deferred(let response)): keyValues.responses.send(response, on: stream)
        // The responses to Unlock and Resign have the header in the same field.
        case .nothing(.response(let bytes)) where procedure != .kvTxn:
            stream.answer(DeleteRangeResponse(header: (try? TxnResponse(decoding: bytes))?.header))
        case .nothing(let reply): stream.answer(.applied(reply))
        }
    }

    private func propose(_ freed: DeleteForecast.Freed, isCurrent: Bool) {
        // Another delete may have been applied since the forecast.
        guard freed.hasLiveKey(in: member.port.published.view) else { return catchUp() }
        let term: UInt64 = member.port.published.status.header.raftTerm
        guard let claim = limits.deletes.claim(freed, for: tenant, term: term) else {
            // The other delete is about to be applied or to fail.
            guard let reservation = Reservation(size, for: "waiting requests", stream) else { return }
            member.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(20)) {
                withExtendedLifetime(reservation) { if stream.isOpen { catchUp() } }
                member.endBurst()
            }
            return
        }
        guard !freed.isPadded || limits.admit(padding: freed.excess, from: tenant) else {
            return isCurrent ? pass(false) : catchUp()
        }
        claim.onEnd = { [limits, size, tenant, port = member.port] in
            limits.charge(writtenBytes: freed.remains(in: port.published.view) ? size : freed.excess, to: tenant)
        }
        stream.madeNotes.quotaReservation = claim
        pass(true)
    }
}

extension LoopMember {
    /// Whether the call's tenant has a limit on written bytes. Its requests that change nothing are then kept out of the log.
    func limitsWrites(of stream: GRPCStream) -> Bool {
        guard let limits, limits.isOn, let tenant = tenant(of: stream) else { return false }
        return limits.limitsWrites(of: tenant)
    }
}
