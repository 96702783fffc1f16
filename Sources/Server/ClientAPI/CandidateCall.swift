import Activity
import Bytes
import EtcdAPI
import GRPC
import Member
import NIOCore
import StateMachine

/// One call that waits for a lock, or to lead an election. Whoever gives it up leaves the queue.
final class CandidateCall: GRPCStreamHandler {
    private let service: ConcurrencyService
    private let isCampaign: Bool
    private var caller = Caller.nobody
    private var name: [UInt8] = []
    private var value: [UInt8] = []
    private var lease: Int64 = 0
    /// The lease was granted for this call, so no other call has its key.
    private var hasOwnLease = false
    /// The key is that of an earlier call with the same lease, which may take it back yet.
    private var hasFoundKey = false
    /// This call's key, once it is there.
    private var place: CreationQueue.Place?
    private var waiting: (follower: PrefixFollower, number: Int)?
    private var isOver = false
    private var reservation: ConcurrencyService.Reservation?

    init(_ service: ConcurrencyService, isCampaign: Bool) {
        self.service = service
        self.isCampaign = isCampaign
    }

    private var candidacy: Candidacy { Candidacy(name: name, lease: lease) }

    func received(_ message: UnsafeRawBufferPointer, on stream: GRPCStream) {
        let request: CampaignRequest
        do {
            if isCampaign {
                request = try CampaignRequest(decoding: message)
            } else {
                let lock = try LockRequest(decoding: message)
                request = CampaignRequest(name: lock.name, lease: lock.lease)
            }
        } catch {
            return stream.refuseMalformed(error)
        }
        guard let caller = stream.callerOrFailure(service.member) else { return }
        self.caller = caller
        (name, value, hasOwnLease) = (request.name, request.value, request.lease == 0)
        guard service.permitsReading(candidacy.prefix, stream) else { return }
        reservation = service.reserve(name: name, value: value, for: stream)
        guard reservation != nil else { return }
        service.withLease(request.lease, caller, stream) { [self] lease in
            self.lease = lease
            guard !hasOwnLease else { return create(stream) }
            // After a pause, the call's cancellation may be next in the socket. A key created now could hold the lock for nobody.
            afterPendingInput { [self] in
                if !isOver { create(stream) }
                service.member.endBurst()
            }
        }
    }

    /// The end of a connection is read in the loop's next pass. Tasks run at the end of a pass, and a timer crosses into the next one.
    private func afterPendingInput(_ body: @escaping () -> Void) {
        let loop: NIOIsolatedEventLoop = service.member.eventLoop.assumeIsolated()
        loop.execute { loop.scheduleTask(in: .zero) { loop.execute(body) } }
    }

    /// Creates the key, or finds the one that an earlier call with the same lease has left.
    private func create(_ stream: GRPCStream, withoutLease: String? = nil) {
        let key: [UInt8] = candidacy.key
        stream.existingNotes?.record(candidateKey: key, lease: lease)
        let transaction: TxnRequest = candidacy.creation(value: value)
        service.transact(transaction, caller, stream, withoutLease: withoutLease) { [self] response in
            var created = response.header?.revision ?? 0
            var hasOtherValue = false
            hasFoundKey = !response.succeeded
            if !response.succeeded, case .responseRange(let range) = response.responses.first?.response,
                let found = range.kvs.first
            {
                created = found.createRevision
                hasOtherValue = isCampaign && found.value != value
            }
            let place = CreationQueue.Place(key: ByteText(key), created: created)
            // The call that has made the key may be this one's repetition.
            guard !isOver || !hasFoundKey else { return }
            self.place = place
            guard !isOver else { return withdraw() }
            if hasOtherValue { proclaim(place, response, stream) } else { wait(place, response, stream) }
        }
    }

    private func proclaim(
        _ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream
    ) {
        let put = PutRequest(key: place.key.bytes, value: value, lease: lease)
        service.transact(.ifCreated(place.key.bytes, at: place.created, .requestPut(put)), caller, stream) { [self] response in
            guard response.succeeded else { return lose(stream) }
            guard !isOver else { return withdraw() }
            wait(place, creation, stream)
        }
    }

    private func wait(_ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream) {
        do {
            guard let follower = try service.follower(of: candidacy.prefix, for: stream) else { return }
            // Called at once, there was nobody to wait for.
            var isAtOnce = true
            let number = try follower.wait(for: place) { [self] outcome in
                waiting = nil
                switch outcome {
                case .isFirst: isAtOnce ? win(place, creation, stream) : confirm(place, creation, stream)
                case .isGone: lose(stream)
                case .isOverLimit(let message): stream.exhaust(message)
                }
                service.release(follower)
            }
            isAtOnce = false
            if let number { waiting = (follower, number) }
        } catch {
            service.member.port.fail("\(error)")
            stream.refuse(.corrupt)
        }
    }

    /// It may have waited for so long that its lease has ended, which a member that is cut off does not see.
    private func confirm(_ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream) {
        let member = service.member
        guard stream.isOpen else { return }
        if member.isCurrent() { return win(place, creation, stream) }
        member.submit(.readIndex) { [self] answer in
            guard case .refused = answer else { return win(place, creation, stream) }
            // An error would leave the lock with a client that does not know of it.
            member.eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) {
                self.confirm(place, creation, stream)
                member.endBurst()
            }
        }
    }

    private func win(_ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream) {
        guard stream.isOpen else { return }
        // In the same state that the answer's revision is of.
        guard (try? service.member.lastChange(of: place)) != nil else { return lose(stream) }
        // From here on the key is the client's.
        self.place = nil
        if isCampaign {
            let leader = LeaderKey(name: name, key: place.key.bytes, rev: place.created, lease: lease)
            stream.answer(CampaignResponse(header: creation.header, leader: leader))
        } else {
            // Clients fence by this revision: it is later than that of every holder before.
            stream.answer(LockResponse(header: service.member.headerWithRevision, key: place.key.bytes))
        }
    }

    private func lose(_ stream: GRPCStream) {
        place = nil
        let reason = isCampaign ? ConcurrencyService.notLeader : "mutex: session is expired"
        if hasFoundKey, stream.isOpen { create(stream, withoutLease: reason) } else { stream.fail(reason) }
    }

    func closed(_ stream: GRPCStream) {
        isOver = true
        reservation = nil
        if let (follower, number) = waiting, let place {
            follower.forget(place.key, number)
            service.release(follower)
        }
        waiting = nil
        withdraw()
    }

    private func withdraw() {
        guard let place else { return }
        self.place = nil
        remove(place)
    }

    /// What the call has made the member takes back in its own name: users and roles may have changed since. It tries once a second while there is
    /// no leader.
    private func remove(_ place: CreationQueue.Place, attempts: Int = 30) {
        let member = service.member
        let table = member.published.status.authentication
        let own = table.isEnabled ? Caller(user: AuthenticationTable.root, authRevision: table.revision) : .nobody
        member.propose(.txn(removal(of: place)), by: own) { [self] answer in
            guard attempts > 1 else { return }
            switch answer {
            case .applied(.refused(.authOldRevision)), .applied(.refused(.userEmpty)): remove(place, attempts: attempts - 1)
            case .refused:
                member.eventLoop.assumeIsolated().scheduleTask(in: .seconds(1)) { self.remove(place, attempts: attempts - 1) }
            default: break
            }
        }
        member.endBurst()
    }

    private func removal(of place: CreationQueue.Place) -> TxnRequest {
        hasOwnLease ? .deletion(of: place.key.bytes, createdAt: place.created) : candidacy.withdrawal(created: place.created)
    }
}
