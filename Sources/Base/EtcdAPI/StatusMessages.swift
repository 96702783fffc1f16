import Bytes

/// `etcdserverpb.StatusRequest`.
public struct StatusRequest: DescribedMessage {
    public init() {}

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {}
}

/// `etcdserverpb.StatusResponse`: how a member is.
public struct StatusResponse: DescribedMessage {
    public var header: ResponseHeader?
    /// The release it behaves as.
    public var version: String
    /// Bytes of the page file.
    public var dbSize: Int64
    /// 0 when it knows none.
    public var leader: UInt64
    /// The newest committed entry it knows.
    public var raftIndex: UInt64
    public var raftTerm: UInt64
    /// The newest entry it has applied.
    public var raftAppliedIndex: UInt64
    /// What is wrong, in words: no leader, alarms.
    public var errors: [String]
    /// Bytes of the page file that are not free.
    public var dbSizeInUse: Int64
    public var isLearner: Bool
    /// Of the data directory (from 3.6 on).
    public var storageVersion: String
    /// Bytes the page file may grow to (from 3.6 on).
    public var dbSizeQuota: Int64
    public var downgradeInfo: DowngradeInfo?

    public init() { self.init(header: nil) }

    public init(
        header: ResponseHeader? = nil, version: String = "", dbSize: Int64 = 0, leader: UInt64 = 0, raftIndex: UInt64 = 0,
        raftTerm: UInt64 = 0, raftAppliedIndex: UInt64 = 0, errors: [String] = [], dbSizeInUse: Int64 = 0,
        isLearner: Bool = false, storageVersion: String = "", dbSizeQuota: Int64 = 0, downgradeInfo: DowngradeInfo? = nil
    ) {
        self.header = header
        self.version = version
        self.dbSize = dbSize
        self.leader = leader
        self.raftIndex = raftIndex
        self.raftTerm = raftTerm
        self.raftAppliedIndex = raftAppliedIndex
        self.errors = errors
        self.dbSizeInUse = dbSizeInUse
        self.isLearner = isLearner
        self.storageVersion = storageVersion
        self.dbSizeQuota = dbSizeQuota
        self.downgradeInfo = downgradeInfo
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "header", &header)
        try fields.field(2, "version", &version)
        try fields.field(3, "dbSize", &dbSize)
        try fields.field(4, "leader", &leader)
        try fields.field(5, "raftIndex", &raftIndex)
        try fields.field(6, "raftTerm", &raftTerm)
        try fields.field(7, "raftAppliedIndex", &raftAppliedIndex)
        try fields.field(8, "errors", &errors)
        try fields.field(9, "dbSizeInUse", &dbSizeInUse)
        try fields.field(10, "isLearner", &isLearner)
        try fields.field(11, "storageVersion", &storageVersion)
        try fields.field(12, "dbSizeQuota", &dbSizeQuota)
        try fields.field(13, "downgradeInfo", &downgradeInfo)
    }
}

/// `etcdserverpb.DowngradeInfo`: a downgrade under way.
public struct DowngradeInfo: DescribedMessage {
    public var enabled: Bool
    public var targetVersion: String

    public init() { self.init(enabled: false) }

    public init(enabled: Bool = false, targetVersion: String = "") {
        self.enabled = enabled
        self.targetVersion = targetVersion
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "enabled", &enabled)
        try fields.field(2, "targetVersion", &targetVersion)
    }
}

/// `etcdserverpb.DowngradeRequest`: prepares the cluster for an earlier release, or stops that.
public struct DowngradeRequest: DescribedMessage {
    /// Names and numbers of the protocol.
    public enum DowngradeAction: OpenEnum {
        public static let names = ["VALIDATE", "ENABLE", "CANCEL"]

        case validate
        case enable
        case cancel
        case unrecognized(Int32)

        public init(rawValue: Int32) {
            switch rawValue {
            case 0: self = .validate
            case 1: self = .enable
            case 2: self = .cancel
            default: self = .unrecognized(rawValue)
            }
        }

        public var rawValue: Int32 {
            switch self {
            case .validate: 0
            case .enable: 1
            case .cancel: 2
            case .unrecognized(let value): value
            }
        }
    }

    public var action: DowngradeAction
    /// The release to go back to, such as 3.5.
    public var version: String

    public init() { self.init(action: .validate) }

    public init(action: DowngradeAction = .validate, version: String = "") {
        self.action = action
        self.version = version
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "action", &action)
        try fields.field(2, "version", &version)
    }
}

/// `etcdserverpb.DowngradeResponse`.
public struct DowngradeResponse: DescribedMessage {
    public var header: ResponseHeader?
    public var version: String

    public init() { self.init(header: nil) }

    public init(header: ResponseHeader? = nil, version: String = "") {
        self.header = header
        self.version = version
    }

    public mutating func visit<Fields: FieldVisitor & ~Copyable>(_ fields: inout Fields) throws(Fields.Failure) {
        try fields.field(1, "header", &header)
        try fields.field(2, "version", &version)
    }
}

/// It has the same fields.
public typealias DowngradeVersionTestRequest = ClusterVersionSetRequest

extension StatusResponse {
    /// These begin the ``errors`` of a Quorate member that makes no progress.
    public static let stalledPrefix: String = "STALLED: "
    public static let lostDirectoryPrefix: String = "DATA DIRECTORY GONE: "
    /// This begins the error of a member that serves reads, but no writes, without an alarm.
    public static let writesFailPrefix: String = "WRITES FAIL: "
    /// This begins the error of a member that knows that it serves an outdated history.
    public static let goneBackPrefix: String = "this member went back in time"
}
