import Bytes

/// Hears of the messages and the end of every call of a known method, on the loop. One per dispatcher.
public protocol GRPCCallObserver: AnyObject {
    /// Whether ``ended(_:_:nanoseconds:)`` wants to know how long calls took; asked once.
    var measuresTime: Bool { get }
    /// `bytes`: of the message, without gRPC's prefix.
    func received(_ method: Int, bytes: Int)
    /// Is lent each message before the handler.
    func inspect(_ message: UnsafeRawBufferPointer, of call: GRPCStream)
    func sent(_ method: Int, bytes: Int)
    /// Exactly once a call: with the status that was decided, or CANCELLED when the client left before.
    func ended(_ method: Int, _ code: GRPCCode, nanoseconds: UInt64)
    /// The same, for whoever wants to know more of the call than its method.
    func ended(_ call: GRPCStream, _ code: GRPCCode, nanoseconds: UInt64)
}

extension GRPCCallObserver {
    public func inspect(_ message: UnsafeRawBufferPointer, of call: GRPCStream) {}

    public func ended(_ call: GRPCStream, _ code: GRPCCode, nanoseconds: UInt64) {
        ended(call.method, code, nanoseconds: nanoseconds)
    }
}
