import EtcdAPI
import Host

/// Carries out one write: looks its path up, and commits the ``V2Change``. It starts again only if the transaction has had no effect.
final class V2Write {
    typealias Outcome = Result<(event: V2Event, header: ResponseHeader), V2Error>

    private let request: V2KeysRequest
    private let session: V2Session
    private let hints: V2Hints
    private let isWanted: () -> Bool
    private let completion: (Outcome) -> Void
    /// Each write has a lease of its own, because a renewal could not be part of its transaction.
    private var lease: V2Change.Lease?
    private var append: V2Append

    /// - Parameter start: of the timeout, if that is not now.
    init(
        _ request: V2KeysRequest, _ session: V2Session, _ hints: V2Hints, from start: Instant? = nil,
        completion: @escaping (Outcome) -> Void
    ) {
        (self.request, self.session, self.hints, self.completion) = (request, session, hints, completion)
        isWanted = session.startTimeout(from: start)
        append = V2Append(request, width: hints.appendWidths[request.path.hashValue] ?? 1)
    }

    func start() {
        guard isWanted() else { return fail(V3Error(.timeout)) }
        session.lookUp(request.path, needsValue: request.isRefresh || !request.prevValue.isEmpty, else: fail) { [self] lookup in
            do throws(V2Error) {
                prepare(try V2Change(request, lookup, session.layout, append), lookup)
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
        let used: V2Change.Lease? = lease.take()
        session.transaction(change.transaction(lease: used)) { [self] error in
            if error.is(.leaseNotFound) { return start() }
            if error.is(.noSpace), change.deletes { return deleteWithoutSpace(change) }
            // After any other error the node may have the lease, and revoking it would delete the node.
            guard error.isRefusal else { return fail(error) }
            lease = used
            reduce(change, after: error)
        } _: { [self] response in
            guard let outcome = change.outcome(response, lease: used) else {
                lease = used
                append.conflicted(in: change.lookup, at: response.header?.revision ?? 0)
                return start()
            }
            if let used, change.storedAttributes(used) == nil { hints.unrecordedLeases[used.id] = () }
            succeed(outcome, response)
        }
    }

    /// What the proxy adds to a client's write must not get that write refused.
    private func reduce(_ change: V2Change, after error: V3Error) {
        if error.isDenial, let smaller = change.needingLessPermission(lease: lease) { return commit(smaller) }
        if change.deletes ? error.exceedsLimit : error.exceedsPrefixLimit, let smaller = change.needingLessSpace(lease: lease) {
            return commit(smaller)
        }
        guard change.names.count > 1, error.isRequestTooLarge || error.exceedsLimit else { return fail(error) }
        append.offerOneName()
        start()
    }

    /// Members that are out of space refuse the record of a deletion. etcd may have applied the transaction that it has refused, which
    /// the conditions of this one detect.
    private func deleteWithoutSpace(_ refused: V2Change) {
        let change: V2Change = refused.needingLessSpace(lease: nil) ?? refused
        session.transaction(change.transaction(lease: nil), else: fail) { [self] response in
            guard let outcome = change.outcome(response, lease: nil) else { return fail(V3Error(.noSpace)) }
            succeed(outcome, response)
        }
    }

    private func succeed(_ outcome: V2Change.Outcome, _ response: TxnResponse) {
        if request.method == .post {
            append.took(position: outcome.position)
            hints.appendWidths[request.path.hashValue] = append.width > 1 ? append.width : nil
        }
        finish(.success((outcome.event, response.header ?? ResponseHeader())))
        let attached: Int64 = outcome.replaced[.value]?.lease ?? 0
        revoke(hints.unrecordedLeases[attached].take() == nil ? outcome.replaced.lease : attached)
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
