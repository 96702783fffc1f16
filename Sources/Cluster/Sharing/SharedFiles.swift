import ClusterIdentity
import Enrolment
import Rebuild

/// What a member finds on its host. It is read again before each write, because an operator may replace a damaged file.
public struct SharedFiles: Equatable, Sendable {
    public enum Record: Equatable, Sendable {
        case missing
        case intact(ClusterRecord)
        case corrupt(reason: String)
        /// Also that of a later release, which must not be overwritten.
        case unreadable(reason: String)
    }

    /// The files to write, in this order.
    public struct Changes: Equatable, Sendable {
        public var revocations: Revocations?
        /// To be merged into that of the data directory.
        public var origin: RebuildRecord?
        public var record: ClusterRecord?
        public var enforcing: EnforcingMembers?
    }

    public var record: Record = .missing
    /// nil if the file is damaged.
    public var revocations: Revocations? = Revocations()
    public var enforcing: EnforcingMembers = EnforcingMembers()
    /// The fingerprint of the client CA; nil if its key is damaged.
    public var authority: String?
    public var retiredAuthorities: Set<String> = []
    /// From the data directory.
    public var origin: RebuildRecord?
    /// nil if `backup.yaml` is invalid.
    public var backup: BackupDefaults?
    public var settings: [String: String] = [:]

    public init() {}

    public var intactRecord: ClusterRecord? { if case .intact(let record) = record { record } else { nil } }
}
