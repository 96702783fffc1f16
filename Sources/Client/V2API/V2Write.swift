import EtcdAPI

/// Carries out one write: looks its path up, and commits the ``V2Change``. It starts again only if the transaction has had no effect.
final class V2Write {
    typealias Outcome = Result<(event: V2Event, header: ResponseHeader), V2Error>

    private let request: V2KeysRequest
    private let session: V2Session
    private let isWanted: () -> Bool
    private let completion: (Outcome) -> Void
    /// Each write has a lease of its own, because a renewal could not be part of its transaction.
    private var lease: (id: Int64, requested: Int64)?
    /// Past names that a client has taken for itself.
    private var firstInOrder: Int64 = 0

    init(_ request: V2KeysRequest, _ session: V2Session, completion: @escaping (Outcome) -> Void) {
        (self.request, self.session, self.completion) = (request, session, completion)
        isWanted = session.startTimeout()
    }

    func start() {
        guard isWanted() else { return fail(V3Error(.timeout)) }
        session.lookUp(request.path, needsValue: request.isRefresh || !request.prevValue.isEmpty, else: fail) { [self] lookup in
            do throws(V2Error) {
                prepare(try V2Change(request, lookup, session.layout, firstInOrder: firstInOrder), lookup)
            } catch { finish(.failure(error)) }
        }
    }

    private func prepare(_ change: V2Change, _ lookup: V2Lookup) {
        if let expired = lookup.expired {
            return session.transaction(expired.deletion(session.layout), else: fail) { [self] _ in start() }
        }
        if change.needsEmptyDirectory {
            return V2Listing(session, lookup, .names).read(else: { [self] in $0.is(.compacted) ? start() : fail($0) }) {
                [self] nodes, _ in
                if nodes.isEmpty { commit(change) } else { finish(.failure(lookup.error(.directoryNotEmpty, "\(change.path)"))) }
            }
        }
        guard let ttl = request.ttl, lease == nil, !change.deletes else { return commit(change) }
        let requested: Int64 = session.transport.wallTime
        session.call(.leaseGrant, LeaseGrantRequest(ttl: max(1, ttl)), else: fail) { [self] (granted: LeaseGrantResponse) in
            lease = (granted.id, requested)
            commit(change)
        }
    }

    private func commit(_ change: V2Change) {
        guard isWanted() else { return fail(V3Error(.timeout)) }
        let (transaction, used): (TxnRequest, (id: Int64, requested: Int64)?) = (change.transaction(lease: lease), lease.take())
        session.transaction(transaction) { [self] error in
            if error.is(.leaseNotFound) { return start() }
            if error.is(.noSpace), change.deletes { return deleteWithoutSpace(change) }
            // After any other error the node may have the lease, and revoking it would delete the node.
            if error.isDenial || error.code == .invalidArgument { lease = used }
            fail(error)
        } _: { [self] response in
            guard response.succeeded else {
                lease = used
                if request.method == .post { firstInOrder = (change.path.names.last.flatMap(V2Change.number) ?? 0) + 1 }
                return start()
            }
            succeed(change, response)
        }
    }

    /// Members that are out of space refuse the record of a deletion. etcd may have applied the transaction that it has refused, which
    /// the conditions of this one detect.
    private func deleteWithoutSpace(_ change: V2Change) {
        var transaction: TxnRequest = change.transaction(lease: nil)
        transaction.success.removeAll { if case .requestPut? = $0.request { true } else { false } }
        session.transaction(transaction, else: fail) { [self] in $0.succeeded ? succeed(change, $0) : fail(V3Error(.noSpace)) }
    }

    private func succeed(_ change: V2Change, _ response: TxnResponse) {
        let (event, oldLease): (V2Event, Int64) = change.outcome(response)
        finish(.success((event, response.header ?? ResponseHeader())))
        revoke(oldLease)
    }

    private func fail(_ error: V3Error) { finish(.failure(V2Error(error))) }

    private func finish(_ outcome: Outcome) {
        completion(outcome)
        revoke(lease.take()?.id ?? 0)
    }

    /// The lease has no keys. If this fails, it expires by itself.
    private func revoke(_ id: Int64) {
        if id != 0 { session.call(.leaseRevoke, LeaseRevokeRequest(id: id), else: { _ in }) { (_: HeaderResponse) in } }
    }
}
