/// What happened in a run, for people who wonder whether it was worth it.
public struct ClusterCounts: Equatable, Sendable {
    public var events = 0
    public var turns = 0
    /// Among them those that needed neither disk nor state.
    public var briefTurns = 0
    public var starts = 0
    public var stops = 0
    /// Among them those that the member had prepared.
    public var orderlyStops = 0
    /// Restarts that members began after a request.
    public var requestedRestarts: Int = 0
    public var messages = 0
    public var lostMessages = 0
    public var streams = 0
    /// Messages that were sent with a POST because no stream was up.
    public var posts = 0
    /// POSTs that were processed, and whose connection closed before the response.
    public var lostResponses = 0
    /// Messages that found a send queue full, or waited for a stream that ended.
    public var droppedMessages = 0
    /// Reports that a peer refuses connections.
    public var downReports: Int = 0
    /// Messages with proposals that the transport returned to their member.
    public var unsentProposals: Int = 0
    /// Proposals that were proved lost.
    public var resentProposals: Int = 0
    /// How often a leader began to hold commit notices back.
    public var delayedNotices = 0
    /// Heartbeats and responses that left during a long apply.
    public var busyHeartbeats: Int = 0
    public var largeProbes: Int = 0
    public var answers = 0
    public var entries = 0
    public var commits = 0
    public var elections = 0
    public var snapshots = 0
    public var installations = 0
    public var databasesReceived = 0
    public var damagedFiles = 0
    /// Page files that members replaced by themselves.
    public var repairs = 0
}
