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
