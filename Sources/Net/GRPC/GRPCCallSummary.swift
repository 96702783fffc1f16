import Bytes

/// What was said in a call, for whoever tells of one that took long.
public struct GRPCCallSummary: Sendable {
    /// Nanoseconds of the loop's clock; 0 for what has not happened.
    public struct Times: Sendable {
        /// The request was complete and admitted, if that was later than its arrival.
        public var began: UInt64 = 0
        /// What the handler had waited for was there; `.max` while it waits.
        public var resumed: UInt64 = 0
        /// A response that is sent in pieces was begun.
        public var sending: UInt64 = 0

        public init() {}
    }

    public static let headLimit: Int = 256

    /// Of all messages, without gRPC's prefixes.
    public private(set) var receivedBytes = 0
    public private(set) var sentBytes = 0
    public var times: Times = Times()
    /// Who the application has found the caller to be.
    public var user: ByteText?
    /// The message of the status, unless that is OK.
    public internal(set) var error: String?
    private var head = InlineArray<256, UInt8>(repeating: 0)
    private var headCount = 0

    /// The beginning of the first request message; the rest of a long one is not kept.
    public var requestHead: [UInt8] { withUnsafeBytes(of: head) { Array($0.prefix(headCount)) } }

    mutating func reset() {
        receivedBytes = 0
        sentBytes = 0
        headCount = 0
        (times, user, error) = (Times(), nil, nil)
    }

    mutating func received(_ message: UnsafeRawBufferPointer) {
        if receivedBytes == 0 {
            headCount = min(message.count, Self.headLimit)
            withUnsafeMutableBytes(of: &head) { $0.copyMemory(from: UnsafeRawBufferPointer(rebasing: message[..<headCount])) }
        }
        receivedBytes += message.count
    }

    mutating func sent(_ bytes: Int) { sentBytes += bytes }
}
