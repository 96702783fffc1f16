import Host
import Raft

/// When each follower's newest append response arrived.
///
/// A leader reads no messages while it syncs its WAL, so the thread that receives them records the times. The leader also sends no
/// entries meanwhile, so the newest response is the only one of interest.
public struct AcknowledgementTimes: Sendable {
    /// Far more than a cluster has members. Entries of removed members are dropped when it is reached.
    private static let capacity: Int = 64

    private var newest: [MemberID: (term: Term, index: LogIndex, time: Instant)] = [:]

    public init() {}

    /// Ignores all other kinds of message.
    public mutating func record(_ message: Message, now: Instant) {
        guard message.kind == .appendResponse, !message.reject else { return }
        if let known = newest[message.from] {
            guard known.term != message.term || known.index < message.index else { return }
        } else if newest.count >= Self.capacity {
            newest = [:]
        }
        newest[message.from] = (message.term, message.index, now)
    }

    /// When `follower` reported that its log is durable through `index`; nil if it has not.
    public func time(of follower: MemberID, reaching index: LogIndex, term: Term) -> Instant? {
        guard let known = newest[follower], known.term == term, known.index >= index else { return nil }
        return known.time
    }
}

/// The measurements that a member needs during a turn to compare its disk with its followers'. Neither may block.
public struct SyncTiming {
    let now: () -> Instant
    let acknowledgements: () -> AcknowledgementTimes

    public init(now: @escaping () -> Instant, acknowledgements: @escaping () -> AcknowledgementTimes) {
        self.now = now
        self.acknowledgements = acknowledgements
    }
}
