import Bytes
import EtcdAPI

/// One lease keep-alive stream through the proxy: the requests that no member has answered, so that they can be asked again elsewhere.
/// Renewing a lease twice harms nobody; a renewal that no client asked for is never made.
public struct KeepAliveRelay {
    public enum Problem: Error, Equatable, Sendable { case tooManyUnanswered }

    /// A client that asks and does not wait for answers is stopped here. It leaves space for a stream's window beyond ``isBacklogged``.
    public static let maximumUnanswered = 32_768
    /// Of all of them together. A request is a lease's number; longer ones are no use to anybody.
    public static let maximumBytes = 512 << 10

    /// Framed requests, oldest at `first`: members answer in order.
    private var unanswered: [[UInt8]] = []
    private var first = 0
    private var bytes = 0
    private var clusterID: UInt64?

    public init() {}

    public var unansweredCount: Int { unanswered.count - first }
    /// The client should be held back by flow control.
    public var isBacklogged: Bool { unansweredCount >= 4_096 }
    /// With about 48 bytes that each array takes for itself.
    public var keptBytes: Int { bytes + 48 * unansweredCount }

    /// The client asked: its framed request goes on to the member.
    public mutating func asked(_ message: UnsafeRawBufferPointer) throws(Problem) {
        guard unansweredCount < Self.maximumUnanswered, bytes + message.count <= Self.maximumBytes else {
            throw .tooManyUnanswered
        }
        bytes += message.count
        unanswered.append(Array(message))
    }

    /// Takes the member's framed response to the oldest request. False if it comes from another cluster than the earlier ones.
    public mutating func answered(_ message: UnsafeRawBufferPointer) -> Bool {
        if let id = ResponseHeader(beginning: message)?.clusterId, exchange(&clusterID, with: id) ?? id != id { return false }
        guard first < unanswered.count else { return true }
        bytes -= unanswered[first].count
        unanswered[first] = []
        first += 1
        if first == unanswered.count || first >= 1_024 {
            unanswered.removeSubrange(..<first)
            first = 0
        }
        return true
    }

    /// What a new member has to be asked.
    public func resume(toMember: inout ByteWriter) {
        for message in unanswered[first...] { toMember.append(message) }
    }
}
