import EtcdAPI
import Host
import Member
import StateMachine

/// One `Lock` call at a member's client port. It proposes the member's own transactions, and polls where the member has a watcher.
final class FrontLock {
    private let candidacy: Candidacy
    private let member: SimulatedMember
    private let life: Int
    private unowned let proxy: SimulatedProxy
    /// False for etcd, which deletes the key of every cancelled call.
    private let keepsOldestKey: Bool
    private let respond: (FrontReply) -> Void
    /// The revision that created the key, until the client has the lock.
    private var created: Int64?
    private var hasFoundKey = false
    private var isCancelled = false

    init(
        _ candidacy: Candidacy, at member: SimulatedMember, _ proxy: SimulatedProxy, keepsOldestKey: Bool,
        respond: @escaping (FrontReply) -> Void
    ) {
        self.candidacy = candidacy
        self.member = member
        life = member.life
        self.proxy = proxy
        self.keepsOldestKey = keepsOldestKey
        self.respond = respond
    }

    func create() throws {
        try proxy.clients.run(.propose(.txn(candidacy.creation(value: []))), at: member.id, by: nil) { [self] answer in
            guard case .applied(let reply) = answer, case .response(let bytes)? = try? reply.completed(),
                let response = try? TxnResponse(decoding: bytes)
            else { return respond(.refused) }
            hasFoundKey = !response.succeeded
            created = response.header?.revision
            if case .responseRange(let range) = response.responses.first?.response { created = range.kvs.first?.createRevision }
            proxy.later { [self] in
                if !isCancelled { try poll() } else if !hasFoundKey { try cancel() }
            }
        }
    }

    private func poll() throws {
        guard !isCancelled, member.life == life, let created, let view = member.published?.view else { return }
        let queue = proxy.clients.values(candidacy.prefix, candidacy.prefixEnd, at: view.currentRevision)
        let exists = queue.contains { $0.key == candidacy.key && $0.createRevision == created }
        // etcd's Campaign waits for the older keys without looking at its own.
        if keepsOldestKey, !exists { return hasFoundKey ? try create() : respond(.refused) }
        guard queue.allSatisfy({ $0.createRevision >= created }) else {
            _ = proxy.after(.milliseconds(50)) { [self] in proxy.later(poll) }
            return
        }
        self.created = nil
        respond(.done)
    }

    func cancel() throws {
        isCancelled = true
        guard let created = created.take() else { return }
        let removal = keepsOldestKey ? candidacy.withdrawal(created: created) : .deletion(of: candidacy.key, createdAt: created)
        try proxy.clients.run(.propose(.txn(removal)), at: member.id)
    }
}
