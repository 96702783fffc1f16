import Bytes
import CommandLine
import Configuration

/// The backup settings that hold for a whole cluster. Credentials and the paths of one host are never among them.
public struct BackupDefaults: Equatable, Sendable {
    private static let destinationNames: [String] = ["to", "shared", "sse", "sse-kms-key-id"]
    public static let names: [String] = BackupRows.flags.filter { $0.traits?.isShared == true }.map(\.name)

    /// By the names of their flags.
    public let values: [String: String]

    /// Takes its part of a host's settings. A directory belongs to that host unless it is `shared`.
    public init(_ flags: [String: String]) {
        let isShared: Bool = flags["to"]?.hasPrefix("s3://") == true || flags["shared"].flatMap { Bool(goText: $0) } == true
        values = flags.filter { Self.names.contains($0) && !$1.isEmpty && (isShared || !Self.destinationNames.contains($0)) }
    }

    /// From the `backup.yaml` on a member's host.
    public init(beside member: MemberConfiguration) throws {
        self.init(try BackupFile.flags(at: BackupFile.path(beside: member)))
    }

    public var destination: String? { values["to"] }
    public var recipients: String? { values["encrypt-to"] }

    /// What a copy of the cluster inherits.
    public var withoutDestination: BackupDefaults { BackupDefaults(values.filter { !Self.destinationNames.contains($0.key) }) }

    /// The cluster's settings, where hosts differ: encryption comes first, then a shared destination, and then the earlier in the list.
    public static func best(of candidates: [BackupDefaults]) -> BackupDefaults {
        func rank(_ settings: BackupDefaults) -> Int {
            (settings.recipients == nil ? 0 : 4) + (settings.destination == nil ? 0 : 2) + (settings.values.isEmpty ? 0 : 1)
        }
        return candidates.reduce(BackupDefaults([:])) { rank($1) > rank($0) ? $1 : $0 }
    }
}
