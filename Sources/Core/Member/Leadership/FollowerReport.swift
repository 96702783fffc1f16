import Host
import Raft

/// What a follower adds to its heartbeat responses, so that the leader can find a better successor. It travels in `index` and `commit`,
/// which etcd neither sets nor reads in this kind of message. Earlier Quorate releases know only `index`.
struct FollowerReport: Equatable, Sendable {
    /// The result of a ``LinkSurvey``.
    struct Links: Equatable, Sendable {
        /// The longest recent round trip to the nearest quorum.
        let quorumRoundTrip: Instant.Span
        /// The longest recent round trip to any voter that it reaches.
        let farthestRoundTrip: Instant.Span
        /// Voters that it has steadily reached about as quickly as ever, apart from itself and the leader.
        let reachedFollowers: Int
        let reachesLeader: Bool
        var lateProbes: LateProbeCounter?

        var reachedVoters: Int { reachedFollowers + (reachesLeader ? 1 : 0) }
    }

    /// How long its syncs take, or zero unless they are slow.
    var syncMilliseconds: UInt64 = 0
    /// It has given way as leader, and its trouble may not be over.
    var hasGivenWay: Bool = false
    /// A large append is arriving.
    var isReceiving: Bool = false
    var links: Links?
    /// See ``UnreachedVoters``. It travels in `rejectHint`, above the bit that announces a stop. Earlier releases compare the whole field.
    var unreached: UInt64 = 0

    init() {}

    init(_ response: Message) {
        let word: UInt64 = response.commit
        syncMilliseconds = response.index
        unreached = response.rejectHint >> 1
        hasGivenWay = word & Bit.hasGivenWay != 0
        isReceiving = word & Bit.isReceiving != 0
        guard word & Bit.hasLinks != 0 else { return }
        links = Links(
            quorumRoundTrip: .milliseconds(Int64(word >> Bit.quorumShift & Bit.timeMask)),
            farthestRoundTrip: .milliseconds(Int64(word >> Bit.farthestShift & Bit.timeMask)),
            reachedFollowers: Int(word >> Bit.followersShift & 0xff), reachesLeader: word & Bit.reachesLeader != 0,
            lateProbes: LateProbeCounter(bits: word >> Bit.lateProbesShift))
    }

    var syncTime: Instant.Span { .milliseconds(Int64(clamping: syncMilliseconds)) }

    /// Adds the report to the heartbeat responses among `messages`.
    func attached(to messages: [Message]) -> [Message] {
        guard self != FollowerReport() else { return messages }
        return messages.map { message in
            guard message.kind == .heartbeatResponse else { return message }
            var response: Message = message
            response.index = syncMilliseconds
            response.commit = word
            if response.rejectHint == 0 { response.rejectHint = unreached << 1 }
            return response
        }
    }

    private var word: UInt64 {
        var word: UInt64 = (hasGivenWay ? Bit.hasGivenWay : 0) | (isReceiving ? Bit.isReceiving : 0)
        guard let links else { return word }
        word |= Bit.hasLinks | (links.reachesLeader ? Bit.reachesLeader : 0)
        word |= (links.lateProbes?.bits ?? 0) << Bit.lateProbesShift
        word |= UInt64(UInt8(clamping: links.reachedFollowers)) << Bit.followersShift
        for (time, shift) in [(links.quorumRoundTrip, Bit.quorumShift), (links.farthestRoundTrip, Bit.farthestShift)] {
            word |= min(UInt64(clamping: time.nanoseconds / 1_000_000), Bit.timeMask) << shift
        }
        return word
    }

    private enum Bit {
        static let hasGivenWay: UInt64 = 1
        static let isReceiving: UInt64 = 2
        static let hasLinks: UInt64 = 4
        static let reachesLeader: UInt64 = 8
        static let lateProbesShift: UInt64 = 4
        static let followersShift: UInt64 = 8
        /// Both times are in milliseconds.
        static let quorumShift: UInt64 = 16
        static let farthestShift: UInt64 = 40
        static let timeMask: UInt64 = 0xff_ffff
    }
}

/// The last report of each follower.
struct FollowerReports: Sendable {
    /// Far more than a cluster has members. Reports of removed members are dropped when it is reached.
    private static let capacity: Int = 64

    private var reports: [MemberID: FollowerReport] = [:]

    subscript(id: MemberID) -> FollowerReport { reports[id] ?? FollowerReport() }

    /// Ignores all messages but heartbeat responses.
    mutating func record(_ message: Message) {
        let hasReport: Bool = message.index | message.commit | (message.rejectHint >> 1) != 0
        guard message.kind == .heartbeatResponse, hasReport || !reports.isEmpty else { return }
        if reports.count >= Self.capacity { reports = [:] }
        reports[message.from] = hasReport ? FollowerReport(message) : nil
    }

    /// Whether its syncs are slow, and take at least twice as long as the leader's if those are slow too.
    func hasSlowerDisk(_ id: MemberID, than ownMilliseconds: UInt64) -> Bool {
        self[id].syncMilliseconds > 0 && self[id].syncMilliseconds / 2 >= ownMilliseconds
    }
}
