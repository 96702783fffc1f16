import Bytes
import Host

/// What the operator has asked of a ``RebuildProcedure``.
public struct RebuildRequest {
    public let kind: RebuildPlan.Kind
    /// Those that decide what is built, as text. They identify a repeated command.
    public let arguments: String
    /// Unique to this run.
    public let id: String
    /// Of this host's member.
    public let name: String
    /// Seconds of the Unix epoch.
    public let time: Int64
    /// For each step that waits.
    public let timeout: Instant.Span
    /// The configured peer URLs, if any. The data may have moved to another address with its disk.
    public var peerURLs: [String]?
    public var cancels: Bool = false
    public var isDryRun: Bool = false

    public init(_ kind: RebuildPlan.Kind, arguments: String, id: String, name: String, time: Int64, timeout: Instant.Span) {
        (self.kind, self.arguments, self.id, self.name, self.time, self.timeout) = (kind, arguments, id, name, time, timeout)
    }

    func repeats(_ record: RebuildRecord) -> Bool { record.command == kind.command && record.pendingArguments == arguments }
}

/// `member/restore.json`: the recovery point of a restore that has not replaced the cluster yet. Arguments such as `--at '15m ago'` would
/// select another when they are repeated.
struct RestoreIntent {
    /// If the cluster has served for longer than this, the same words mean a new restore.
    private static let lifetimeSeconds: Int64 = 3_600

    let arguments: String
    let point: String
    let time: Int64

    func point(repeatedBy request: RebuildRequest, isSuspended: Bool) -> String? {
        request.arguments == arguments && (isSuspended || request.time - Self.lifetimeSeconds < time) ? point : nil
    }
}

extension RestoreIntent {
    init?(_ json: JSON) {
        guard let arguments = json["arguments"]?.string, let point = json["point"]?.string, let time = json["time"]?.int64 else {
            return nil
        }
        self.init(arguments: arguments, point: point, time: time)
    }

    var json: JSON {
        .fields(["arguments": .string(arguments), "point": .string(point), "time": .integer(UInt64(clamping: time))])
    }
}
