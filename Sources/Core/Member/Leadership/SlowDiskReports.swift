import Host
import Raft

/// Which followers have a slower disk than this member, so that it does not pass leadership to them.
///
/// A leader cannot tell a slow disk from a distant follower, so followers report their own syncs. While most of its recent syncs are slow,
/// a follower puts their median, in milliseconds, into the `index` of its heartbeat responses. etcd and earlier releases of Quorate
/// neither set nor read that field in this kind of message.
struct SlowDiskReports: Sendable {
    private static let sampleCount: Int = 9
    /// Far more than a cluster has members. Reports of removed members are dropped when it is reached.
    private static let capacity: Int = 64

    private var recentSyncs: [Instant.Span] = []
    /// The median of `recentSyncs` if it is slow, and otherwise zero.
    private(set) var ownMilliseconds: UInt64 = 0
    private var reportedMilliseconds: [MemberID: UInt64] = [:]

    /// The longest of this member's recent syncs.
    var longestOwnSync: Instant.Span { recentSyncs.max() ?? .seconds(0) }

    mutating func recordOwnSync(_ duration: Instant.Span) {
        if recentSyncs.count == Self.sampleCount { recentSyncs.removeFirst() }
        recentSyncs.append(duration)
        let isSlow = 2 * recentSyncs.count { $0 >= SlowLeaderDetector.slowSync } > recentSyncs.count
        ownMilliseconds = isSlow ? UInt64(recentSyncs.sorted()[recentSyncs.count / 2].nanoseconds / 1_000_000) : 0
    }

    /// Adds a member's report to the heartbeat responses among `messages`.
    static func attach(_ milliseconds: UInt64, to messages: [Message]) -> [Message] {
        guard milliseconds > 0 else { return messages }
        return messages.map { message in
            var message = message
            if message.kind == .heartbeatResponse { message.index = milliseconds }
            return message
        }
    }

    /// Ignores all messages but heartbeat responses.
    mutating func record(_ message: Message) {
        guard message.kind == .heartbeatResponse, message.index > 0 || !reportedMilliseconds.isEmpty else { return }
        if reportedMilliseconds.count >= Self.capacity { reportedMilliseconds = [:] }
        reportedMilliseconds[message.from] = message.index > 0 ? message.index : nil
    }

    /// Followers whose syncs are slow, and take at least twice as long as this member's if those are slow too.
    var slowerFollowers: Set<MemberID> { Set(reportedMilliseconds.filter { $0.value / 2 >= ownMilliseconds }.keys) }
}
