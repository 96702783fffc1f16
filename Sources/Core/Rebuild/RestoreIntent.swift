import Bytes

/// `restore.json`: the recovery point of a restore that has not replaced the cluster yet. Arguments such as `--at '15m ago'` would
/// select another when they are repeated.
public struct RestoreIntent {
    /// If the cluster has served for longer than this, the same words mean a new restore.
    private static let lifetimeSeconds: Int64 = 3_600

    let arguments: String
    let point: String
    let time: Int64

    public init(arguments: String, point: String, time: Int64) {
        (self.arguments, self.point, self.time) = (arguments, point, time)
    }

    public func point(repeatedBy given: String, at now: Int64, isSuspended: Bool) -> String? {
        given == arguments && (isSuspended || now - Self.lifetimeSeconds < time) ? point : nil
    }
}

extension RestoreIntent {
    public init?(_ json: JSON) {
        guard let arguments = json["arguments"]?.string, let point = json["point"]?.string, let time = json["time"]?.int64 else {
            return nil
        }
        self.init(arguments: arguments, point: point, time: time)
    }

    public var json: JSON {
        .fields(["arguments": .string(arguments), "point": .string(point), "time": .integer(UInt64(clamping: time))])
    }
}
