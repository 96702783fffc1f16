import EtcdAPI

/// Decides for one `Lock` or `Campaign` call when it holds the lock, and how its key is removed if it fails.
///
/// Calls with the same lease share one key, at any members and in any order, as when a proxy repeats a call. Each of them writes the key.
/// Only the last writer acquires the lock. Only the last writer deletes the oldest key, and only if no call can have acquired the lock
/// before that write. So a key is never deleted under its holder.
public struct Candidate: Sendable {
    /// What follows a write.
    public enum Step: Equatable, Sendable {
        /// The key has another campaign's value. The response goes to ``proclaimed(_:hasOlderKey:)``.
        case proclaim(TxnRequest)
        /// Until the key is the oldest, or gone.
        case wait
    }

    public let candidacy: Candidacy
    /// The revision that created the key; nil while this call has none to wait for or to withdraw.
    public private(set) var created: Int64?
    /// Another call has created the key, and may still withdraw it.
    public private(set) var hasFoundKey: Bool = false
    /// nil for a lock.
    private let value: [UInt8]?
    private let lease: Lease
    private var lastWrite: Int64 = 0
    private var mayHaveHolder: Bool = false
    /// The key that this call has seen as the oldest before it claimed it again.
    private var reclaimed: Int64?
    private var claimEra: UInt64?
    private var hasEnded: Bool = false

    public enum Lease: Sendable {
        case named(Int64)
        /// It was granted for this call, so no other call has its key.
        case own(Int64)
    }

    public init(name: [UInt8], lease: Lease, value: [UInt8]?) {
        switch lease {
        case .named(let id), .own(let id): candidacy = Candidacy(name: name, lease: id)
        }
        self.lease = lease
        self.value = value
    }

    // MARK: entering

    /// The first transaction, and the one to repeat when a found key is gone or ``acquires(modifiedAt:)`` is false.
    ///
    /// - Parameter claimEra: the member's, at this moment. It is nil unless all members claim the keys that they find.
    public mutating func enter(claimEra: UInt64?) -> TxnRequest {
        self.claimEra = claimEra
        return candidacy.entry(value: value ?? [])
    }

    /// - Parameter hasOlderKey: takes a creation revision, and looks at a state that is no older than the response.
    public mutating func entered(_ response: TxnResponse, hasOlderKey: (Int64) -> Bool) -> Step {
        lastWrite = response.header?.revision ?? 0
        guard case .responseRange(let range)? = response.responses.last?.response, let found = range.kvs.first else {
            created = lastWrite
            hasFoundKey = false
            mayHaveHolder = false
            return .wait
        }
        hasFoundKey = true
        mayHaveHolder = !hasOlderKey(found.createRevision)
        // A call that has ended may be a late copy, which must not cost the live call its place in the queue.
        if !hasEnded || created == found.createRevision { created = found.createRevision } else { created = nil }
        guard let value, value != found.value else { return .wait }
        return .proclaim(candidacy.proclamation(value: value, created: found.createRevision))
    }

    /// Returns false if the key is gone.
    public mutating func proclaimed(_ response: TxnResponse, hasOlderKey: (Int64) -> Bool) -> Bool {
        guard response.succeeded, let created else { return false }
        lastWrite = response.header?.revision ?? 0
        mayHaveHolder = !hasOlderKey(created)
        return true
    }

    // MARK: the outcome

    /// To be called when the key is the oldest. If it returns true, the key is the client's. Otherwise the call has to enter again.
    public mutating func acquires(modifiedAt revision: Int64) -> Bool {
        // After a write to the oldest key, no earlier writer's deletion can succeed, and no later writer attempts one.
        guard revision == lastWrite || reclaimed == created else {
            reclaimed = created
            return false
        }
        created = nil
        return true
    }

    public mutating func keyIsGone() { created = nil }

    /// The call has been cancelled, or has failed. A write of it may still be applied.
    public mutating func end() { hasEnded = true }

    // MARK: withdrawing

    /// The first transaction for a call that has ended; nil if it has no key.
    public var withdrawal: TxnRequest? {
        guard let created else { return nil }
        if case .own = lease { return .deletion(of: candidacy.key, createdAt: created) }
        return candidacy.withdrawal(created: created)
    }

    /// The second transaction, for a key that has become the oldest; nil if none is needed or safe.
    ///
    /// - Parameter claimEra: as of the ``withdrawal``'s response, which shows that this member is up to date.
    public func deletion(after response: TxnResponse, claimEra: UInt64?) -> TxnRequest? {
        guard case .named = lease, response.succeeded, !mayHaveHolder, claimEra != nil, claimEra == self.claimEra else {
            return nil
        }
        return candidacy.deletion(writtenAt: lastWrite)
    }
}
