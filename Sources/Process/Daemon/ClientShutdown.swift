import Bytes
import HTTP

/// The time for a daemon's clients after SIGTERM, in two phases. The daemon first serves on while the requests that were open at the signal
/// finish. Only then does it close its listeners and drain, which is short, because nobody is served until the next process starts.
public struct ClientShutdown {
    /// The drain gets this long even if the first phase has used up the limit.
    private static let shortestDrain: Duration = .milliseconds(250)

    private let limit: Duration
    private let began = ContinuousClock.now

    public init(limit: Duration) { self.limit = limit }

    /// The deadline of a drain that starts now.
    public var drainTime: Duration { max(limit - began.duration(to: .now), min(limit, Self.shortestDrain)) }

    /// For etcd's API, in which the last part of a path names the procedure, over gRPC and in the JSON gateway.
    public static let rule: RequestDuration.Rule = { target in
        let parts = target.split(separator: "?", maxSplits: 1)
        // A long poll of the v2 API, which the proxy forwards.
        if parts.count == 2, parts[1].contains("wait=true") { return .unbounded }
        switch parts.first?.split(separator: "/").last?.lowercased() {
        case "watch", "leasekeepalive", "keepalive", "lock", "campaign", "observe", "activity", "heartbeats": return .unbounded
        case "snapshot", "defragment", "hash", "hashkv", "compact", "compaction", "authenticate": return .long
        default: return .brief
        }
    }
}
