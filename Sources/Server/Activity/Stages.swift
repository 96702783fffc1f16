import GRPC

/// Where a request's time went, in nanoseconds. The stages add up to its duration.
public struct Stages: Equatable, Sendable {
    /// What the member has reported of a write.
    public struct Proposal: Sendable {
        let proposed: UInt64
        let syncing: UInt64
        let committed: UInt64

        public init(proposed: UInt64, syncing: UInt64, committed: UInt64) {
            (self.proposed, self.syncing, self.committed) = (proposed, syncing, committed)
        }
    }

    private var queued: UInt64 = 0
    private var hashing: UInt64 = 0
    private var syncing: UInt64 = 0
    private var replicating: UInt64 = 0
    private var applying: UInt64 = 0
    private var sending: UInt64 = 0

    /// In the order in which a request passes them.
    public var all: [(name: String, nanoseconds: UInt64)] {
        [
            ("queued", queued), ("hashing", hashing), ("syncing", syncing), ("replicating", replicating), ("applying", applying),
            ("sending", sending),
        ]
    }

    var readNanoseconds: Int { Int(clamping: applying) }

    /// - Parameters:
    ///   - hashed: when the call waited for password hashes. That time is taken out of the stages that it falls into.
    ///   - isStalled: the member is waiting for its disk.
    public init(
        start: UInt64, end: UInt64, _ times: GRPCCallSummary.Times, _ proposal: Proposal?, hashing hashed: Range<UInt64>?,
        isStalled: Bool
    ) {
        var (last, hashing): (UInt64, UInt64) = (start, 0)
        /// The time from the last mark to this one. A mark that is missing or out of order makes an empty stage.
        func until(_ mark: UInt64) -> UInt64 {
            let next: UInt64 = max(last, min(mark, end))
            let overlap: UInt64 = hashed.map { $0.clamped(to: last..<next) }.map { $0.upperBound - $0.lowerBound } ?? 0
            hashing += overlap
            return next - exchange(&last, with: next) - overlap
        }
        queued = until(proposal?.proposed ?? times.began)
        let waited: UInt64 = until(proposal?.committed ?? times.resumed)
        syncing = min(waited, proposal?.syncing ?? (isStalled && times.resumed == .max ? waited : 0))
        replicating = waited - syncing
        applying = until(times.sending == 0 ? end : times.sending)
        sending = until(end)
        self.hashing = hashing
    }
}
