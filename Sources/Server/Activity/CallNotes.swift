import EtcdAPI
import GRPC

/// What is known of a call beyond its summary. Most calls have none: they are made for long transactions, and for calls that are
/// audited, traced or slow, or that hash a password. Confined to the call's event loop.
public final class CallNotes {
    public internal(set) var trace: TraceContext?
    public var proposal: Stages.Proposal?
    /// From the start of its first password hash to the end of its last, which is `.max` until then.
    private(set) var hashing: Range<UInt64>?
    /// Its proposal has no answer yet.
    public var isPending: Bool = false
    var subject: RequestSubject?
    /// In place of `subject` and `audited`: a transaction that is parsed when its outcome is known, and only if that is needed.
    var unparsedTransaction: [UInt8]?
    /// The part of the subject that the audit log's prefixes select.
    var audited: RequestSubject?
    /// Set while the call is audited or sampled.
    var recordsOutcome: Bool = false
    /// Released when its proposal has an answer.
    public var quotaReservation: AnyObject?
    private(set) var outcome: Result<WriteOutcome, EtcdError>?
    /// Set if the call has ended before its proposal.
    var whenSettled: ((Result<WriteOutcome, EtcdError>?) -> Void)?

    public func beganHashing(at now: UInt64) { hashing = (hashing?.lowerBound ?? now)..<UInt64.max }

    public func endedHashing(at now: UInt64) { hashing = hashing?.clamped(to: 0..<now) }

    /// The key of a lock or campaign has its lease in its name, and the member may have chosen that lease.
    public func record(candidateKey key: [UInt8], lease: Int64) { audited?.resolveCandidate(key: key, lease: lease) }

    /// - Parameter result: the encoded response to its proposal.
    public func settle(_ result: Result<[UInt8], EtcdError>) {
        (isPending, quotaReservation) = (false, nil)
        if recordsOutcome { outcome = result.map { WriteOutcome($0, isTransaction: unparsedTransaction != nil) } }
        whenSettled.take()?(outcome)
    }
}

extension GRPCStream {
    public var existingNotes: CallNotes? { notes as? CallNotes }

    public var madeNotes: CallNotes {
        let made: CallNotes = existingNotes ?? CallNotes()
        notes = made
        return made
    }
}
