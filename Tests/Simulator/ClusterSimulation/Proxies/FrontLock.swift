import EtcdAPI
import Host
import MVCC
import Member
import StateMachine

/// One `Lock` or `Campaign` call at a member's client port. It polls where the member has a watcher.
protocol FrontLock: AnyObject {
    func begin()
    func cancel()
}

/// What such a call can use of one process of a member.
struct LockPort {
    unowned let cluster: SimulatedCluster
    let member: SimulatedMember
    private let life: Int

    init(_ member: SimulatedMember, _ cluster: SimulatedCluster) {
        self.cluster = cluster
        self.member = member
        life = member.life
    }

    var isAlive: Bool { member.life == life && member.isRunning }
    var claimEra: UInt64? { member.published?.status.claimEra }

    /// - Parameter completion: gets nil for a failure, after which a response may follow if `awaitsOutcome` is set.
    func transact(_ transaction: TxnRequest, awaitsOutcome: Bool = false, _ completion: @escaping (TxnResponse?) -> Void) {
        guard isAlive else { return }
        let call: UInt64 = cluster.propose(
            .txn(transaction), on: member.id, by: .nobody, afterCompaction: false, awaitsOutcome: awaitsOutcome
        ).call
        cluster.peerCalls[call] = { answer in
            guard case .applied(.response(let bytes)) = answer else { return completion(nil) }
            completion(try? TxnResponse(decoding: bytes))
        }
    }

    func after(_ span: Instant.Span, _ body: @escaping () -> Void) { cluster.schedule(after: span) { if isAlive { body() } } }

    /// The keys of the lock, as this member has published them.
    func queue(_ candidacy: Candidacy) -> [(key: [UInt8], state: KeyState)] {
        guard let reader = try? member.published?.view.reader() else { return [] }
        var keys: [(key: [UInt8], state: KeyState)] = []
        let range = KeyRange(key: candidacy.prefix, rangeEnd: candidacy.prefixEnd)
        reader.index.visitStates(range, at: reader.currentRevision) { key, state in
            keys.append(([UInt8](key), state))
            return true
        }
        return keys
    }
}

/// The call of this release, whose decisions are the production `Candidate`'s.
final class ClaimingLock: FrontLock {
    private let port: LockPort
    private let respond: (FrontReply) -> Void
    private var candidate: Candidate
    private var isOver: Bool = false

    init(_ request: LockRequest, value: [UInt8]? = nil, at port: LockPort, respond: @escaping (FrontReply) -> Void) {
        candidate = Candidate(name: request.name, lease: .named(request.lease), value: value)
        self.port = port
        self.respond = respond
    }

    private var olderKeyTest: (Int64) -> Bool {
        { [port, candidacy = candidate.candidacy] created in port.queue(candidacy).contains { $0.state.created < created } }
    }

    func begin() {
        port.transact(candidate.enter(claimEra: port.claimEra), awaitsOutcome: true) { [self] response in
            guard let response else { return fail() }
            if let next = candidate.entered(response) { claim(next) } else { proceed() }
        }
    }

    private func claim(_ transaction: TxnRequest) {
        port.transact(transaction, awaitsOutcome: true) { [self] response in
            guard let response else { return fail() }
            if candidate.claimed(response, hasOlderKey: olderKeyTest) { proceed() } else { lose() }
        }
    }

    private func proceed() { if isOver { withdraw(candidate) } else { poll() } }

    private func poll() {
        guard !isOver, let created = candidate.created else { return }
        let queue: [(key: [UInt8], state: KeyState)] = port.queue(candidate.candidacy)
        guard let own = queue.first(where: { $0.key == candidate.candidacy.key && $0.state.created == created }) else {
            return lose()
        }
        guard queue.allSatisfy({ $0.state.created >= created }) else { return port.after(.milliseconds(50), poll) }
        if let next = candidate.acquire(modifiedAt: own.state.revision.main) { return claim(next) }
        isOver = true
        respond(.done)
    }

    private func lose() {
        candidate.keyIsGone()
        if candidate.isShared, !isOver { begin() } else { fail() }
    }

    private func fail() {
        if !isOver { respond(.refused) }
        cancel()
    }

    func cancel() {
        guard !exchange(&isOver, with: true) else { return }
        candidate.end()
        withdraw(candidate)
    }

    private func withdraw(_ candidate: Candidate) {
        guard let withdrawal = candidate.withdrawal else { return }
        let retry = { [self] in port.after(.seconds(1)) { self.withdraw(candidate) } }
        port.transact(withdrawal) { [port] response in
            guard let response else { return retry() }
            guard let deletion = candidate.deletion(after: response, claimEra: port.claimEra) else { return }
            port.transact(deletion) { if $0 == nil { retry() } }
        }
    }
}

/// A model of the calls of etcd and of release 0.7.0, which only read a key that they find.
final class ReadingLock: FrontLock {
    private let candidacy: Candidacy
    private let port: LockPort
    /// False for etcd, which deletes the key of every cancelled call.
    private let keepsOldestKey: Bool
    private let respond: (FrontReply) -> Void
    /// The revision that created the key, until the client has the lock.
    private var created: Int64?
    private var hasFoundKey: Bool = false
    private var isCancelled: Bool = false

    init(_ request: LockRequest, at port: LockPort, keepsOldestKey: Bool, respond: @escaping (FrontReply) -> Void) {
        candidacy = Candidacy(name: request.name, lease: request.lease)
        self.port = port
        self.keepsOldestKey = keepsOldestKey
        self.respond = respond
    }

    func begin() {
        port.transact(candidacy.creation(value: [])) { [self] response in
            guard let response else { return respond(.refused) }
            hasFoundKey = !response.succeeded
            created = response.header?.revision
            if case .responseRange(let range) = response.responses.first?.response { created = range.kvs.first?.createRevision }
            if !isCancelled { poll() } else if !hasFoundKey { cancel() }
        }
    }

    private func poll() {
        guard !isCancelled, let created else { return }
        let queue: [(key: [UInt8], state: KeyState)] = port.queue(candidacy)
        let exists: Bool = queue.contains { $0.key == candidacy.key && $0.state.created == created }
        // etcd's Campaign waits for the older keys without looking at its own.
        if keepsOldestKey, !exists { return hasFoundKey ? begin() : respond(.refused) }
        guard queue.allSatisfy({ $0.state.created >= created }) else { return port.after(.milliseconds(50), poll) }
        self.created = nil
        respond(.done)
    }

    func cancel() {
        isCancelled = true
        guard let created = created.take() else { return }
        port.transact(keepsOldestKey ? candidacy.withdrawal(created: created) : .deletion(of: candidacy.key, createdAt: created))
        { _ in }
    }
}
