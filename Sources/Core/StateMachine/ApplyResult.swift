import Bytes
import EtcdAPI
import MVCC

/// What applying one entry answers to whoever proposed it.
public enum ApplyReply: Sendable {
    /// The encoded response message, header included.
    case response([UInt8])
    /// A response that is too large to be built while the entry is applied.
    case deferred(DeferredResponse)
    case refused(EtcdError)

    init(_ bytes: [UInt8], _ rows: ResponseRows?, isTransaction: Bool = false) {
        self = rows?.deferredResponse(bytes, isTransaction: isTransaction).map(ApplyReply.deferred) ?? .response(bytes)
    }

    public var isRefusal: Bool { if case .refused = self { true } else { false } }

    /// With a deferred response encoded whole.
    public func completed() throws(StoreError) -> ApplyReply {
        guard case .deferred(let response) = self else { return self }
        return .response(try response.encoded())
    }
}

/// What applying one entry asks of the member beyond the reply.
public enum ApplyEffect: Equatable, Sendable {
    /// A write went over the quota: this member may have to raise NOSPACE.
    case raiseNoSpace
    /// The cluster version was set.
    case clusterVersionChanged
    /// A member's name and client URLs were set, by an entry that had not been applied before.
    case attributesPublished(by: UInt64, claimsLockKeys: Bool)
    /// Authentication was turned on or off.
    case authenticationSwitched
    case token(TokenEvent)
    /// A checkpoint of leases was applied.
    case checkpointsApplied
    case alarmRaised(AlarmMember)
    case alarmLifted(AlarmMember)
    /// A write to this path through the v2 API, which members of etcd keep and this one does not.
    case v2WritePassedOver(String)
}

/// What an entry says about simple tokens, which every member remembers for itself.
public enum TokenEvent: Equatable, Sendable {
    /// Without dot and index.
    case issued(ByteText, to: ByteText)
    /// The user is gone, or has another password.
    case ended(of: ByteText)
    case allEnded
}

/// Requests applied since the start, by kind.
public struct AppliedCounts: Equatable, Sendable {
    public var ranges: UInt64 = 0
    public var puts: UInt64 = 0
    /// Bytes of keys and values put.
    public var putBytes: UInt64 = 0
    public var deletes: UInt64 = 0
    /// Transactions of more than one operation.
    public var transactions: UInt64 = 0
    var operations: UInt64 { ranges + puts + deletes }
    public var leasesGranted: UInt64 = 0
    public var leasesRevoked: UInt64 = 0
    public var leasesRenewed: UInt64 = 0
    public var leasesExpired: UInt64 = 0
    /// Refused before they entered the log, or not applied in time.
    public var failedProposals: UInt64 = 0
    public var resentProposals: UInt64 = 0
    public var v2WritesPassedOver: UInt64 = 0

    public init() {}
}

/// An entry that this release cannot apply: skipping it would let members differ, so the member stops.
public struct UnappliableEntry: Error, Equatable, Sendable, CustomStringConvertible {
    public let index: UInt64
    public let reason: String
    public init(index: UInt64, reason: String) {
        self.index = index
        self.reason = reason
    }

    public var description: String { "cannot apply entry \(index): \(reason)" }
}
