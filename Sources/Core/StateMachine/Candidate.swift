import EtcdAPI

/// Decides for one `Lock` or `Campaign` call when it holds the lock, and how its key is removed if it fails.
///
/// Calls with the same lease share one key, at any members and in any order, as when a proxy repeats a call. Each writes the key before it waits.
/// Only the last writer acquires the lock. Only the last writer deletes the oldest key, and only if no call can have acquired the lock
/// before that write. So a key is never deleted under its holder.
public struct Candidate: Sendable {
    public let candidacy: Candidacy
    /// The revision that created the key; nil while this call has none to wait for or to withdraw.
    public private(set) var created: Int64?
    /// Another call has written the key, and may withdraw it.
    public private(set) var isShared: Bool = false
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

    /// The first transaction, and the one to repeat when a found key is gone.
    ///
    /// - Parameter claimEra: the member's, at this moment. It is nil unless all members claim the keys that they find.
    public mutating func enter(claimEra: UInt64?) -> TxnRequest {
        self.claimEra = claimEra
        return candidacy.creation(value: value ?? [])
    }

    /// Returns the claim that has to follow if the key was there already.
    public mutating func entered(_ response: TxnResponse) -> TxnRequest? {
        isShared = !response.succeeded
        mayHaveHolder = isShared
        guard isShared else {
            lastWrite = response.header?.revision ?? 0
            created = lastWrite
            return nil
        }
        // A call that has ended may be a late copy, which must leave the key to the live call.
        guard !hasEnded, case .responseRange(let range)? = response.responses.first?.response, let found = range.kvs.first
        else { return nil }
        created = found.createRevision
        return candidacy.claim(created: found.createRevision, newValue: value == found.value ? nil : value)
    }

    /// Returns false if the key is gone.
    ///
    /// - Parameter hasOlderKey: takes a creation revision, and looks at a state that is no older than the response.
    public mutating func claimed(_ response: TxnResponse, hasOlderKey: (Int64) -> Bool) -> Bool {
        guard response.succeeded, let created else { return false }
        lastWrite = response.header?.revision ?? 0
        mayHaveHolder = !hasOlderKey(created)
        return true
    }

    // MARK: the outcome

    /// To be called when the key is the oldest. Returns the claim that has to come first, or nil if the key is now the client's.
    public mutating func acquire(modifiedAt revision: Int64) -> TxnRequest? {
        // After a write to the oldest key, no earlier writer's deletion can succeed, and no later writer attempts one.
        if let created, revision != lastWrite, reclaimed != created {
            reclaimed = created
            isShared = true
            return candidacy.claim(created: created)
        }
        created = nil
        return nil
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
