import Activity
import Bytes
import EtcdAPI
import GRPC
import MVCC
import Member
import NIOCore
import StateMachine

/// One call that waits for a lock, or to lead an election. Whoever gives it up leaves the queue.
final class CandidateCall: GRPCStreamHandler {
    private let service: ConcurrencyService
    private let isCampaign: Bool
    private var caller = Caller.nobody
    private var login: Login?
    private var name: [UInt8] = []
    private var lease: Int64 = 0
    /// nil until the call has a lease.
    private var candidate: Candidate?
    private var waiting: (follower: PrefixFollower, number: Int)?
    private var isOver = false
    private var reservation: ConcurrencyService.Reservation?

    init(_ service: ConcurrencyService, isCampaign: Bool) {
        self.service = service
        self.isCampaign = isCampaign
    }

    private var prefix: [UInt8] { Candidacy(name: name, lease: lease).prefix }

    /// This call's key, once it is there.
    private var place: CreationQueue.Place? {
        guard let candidate, let created = candidate.created else { return nil }
        return CreationQueue.Place(key: ByteText(candidate.candidacy.key), created: created)
    }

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
        guard let found = stream.lastingCallerOrFailure(service.member) else { return }
        (caller, login) = found
        name = request.name
        guard service.permitsReading(prefix, stream) else { return }
        reservation = service.reserve(name: name, value: request.value, for: stream)
        guard reservation != nil else { return }
        service.withLease(request.lease, caller, stream) { [self] lease in
            guard !isOver else { return }
            self.lease = lease
            let hasOwnLease: Bool = request.lease == 0
            candidate = Candidate(
                name: name, lease: hasOwnLease ? .own(lease) : .named(lease), value: isCampaign ? request.value : nil)
            guard !hasOwnLease else { return enter(stream) }
            // After a pause, the call's cancellation may be next in the socket. A key created now could hold the lock for nobody.
            afterPendingInput { [self] in
                if !isOver { enter(stream) }
                service.member.endBurst()
            }
        }
    }

    /// The end of a connection is read in the loop's next pass. Tasks run at the end of a pass, and a timer crosses into the next one.
    private func afterPendingInput(_ body: @escaping () -> Void) {
        let loop: NIOIsolatedEventLoop = service.member.eventLoop.assumeIsolated()
        loop.execute { loop.scheduleTask(in: .zero) { loop.execute(body) } }
    }

    private func enter(_ stream: GRPCStream, withoutLease: String? = nil) {
        guard let key = candidate?.candidacy.key,
            let transaction = candidate?.enter(claimEra: service.member.published.status.claimEra)
        else { return }
        stream.existingNotes?.record(candidateKey: key, lease: lease)
        service.transact(transaction, caller, stream, withoutLease: withoutLease, awaitsOutcome: true) { [self] response in
            let next: TxnRequest? = candidate?.entered(response)
            guard !isOver, let place else { return withdraw() }
            if let next { claim(next, place, response, stream) } else { wait(place, response, stream) }
        }
    }

    private func claim(_ transaction: TxnRequest, _ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream) {
        service.transact(transaction, caller, stream, awaitsOutcome: true) { [self] response in
            guard candidate?.claimed(response, hasOlderKey: olderKeyTest) == true else { return lose(stream) }
            guard !isOver else { return withdraw() }
            wait(place, creation, stream)
        }
    }

    /// It reads the newest state, since a ``PrefixFollower`` may not have seen this call's write yet.
    private var olderKeyTest: (Int64) -> Bool {
        { [member = service.member, prefix] created in
            (try? member.candidates(under: prefix))?.places.contains { $0.created < created } ?? false
        }
    }

    private func wait(_ place: CreationQueue.Place, _ creation: TxnResponse, _ stream: GRPCStream) {
        do {
            guard let follower = try service.follower(of: prefix, for: stream) else { return }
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
            stream.refuse(.stopped)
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
        // A call from before authentication was enabled has no user to check.
        guard caller == .nobody || service.stillPermitsReading(prefix, caller, login, stream) else { return }
        // In the same state that the answer's revision is of.
        guard let change = try? service.member.lastChange(of: place) else { return lose(stream) }
        if let next = candidate?.acquire(modifiedAt: change.main) { return claim(next, place, creation, stream) }
        if isCampaign {
            let leader = LeaderKey(name: name, key: place.key.bytes, rev: place.created, lease: lease)
            stream.answer(CampaignResponse(header: creation.header, leader: leader))
        } else {
            // Clients fence by this revision: it is later than that of every holder before.
            stream.answer(LockResponse(header: service.member.headerWithRevision, key: place.key.bytes))
        }
    }

    private var reasonOfLoss: String { isCampaign ? ConcurrencyService.notLeader : "mutex: session is expired" }

    private func lose(_ stream: GRPCStream) {
        candidate?.keyIsGone()
        if candidate?.isShared == true, stream.isOpen {
            enter(stream, withoutLease: reasonOfLoss)
        } else {
            stream.fail(reasonOfLoss)
        }
    }

    func closed(_ stream: GRPCStream) {
        isOver = true
        candidate?.end()
        if let (follower, number) = waiting, let place {
            follower.forget(place.key, number)
            service.release(follower)
        }
        waiting = nil
        withdraw()
        reservation = nil
    }

    private func withdraw() {
        guard let candidate, let place else { return }
        KeyWithdrawal(member: service.member, candidate: candidate, place: place, reservation: reservation).attempt()
    }
}
