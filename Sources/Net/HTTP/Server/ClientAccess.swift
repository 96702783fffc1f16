/// What a proxy does with the requests of one connection.
public enum ClientAccess: Equatable, Sendable {
    case full
    /// They are forwarded, but only authentication protects the data from this client.
    case withAuthentication
    case refused(Refusal)

    public struct Refusal: Equatable, Sendable {
        public let message: String
        /// For the proxy's status. It is nil if the refusal may end by itself, so that the client should try again.
        public let caller: String?

        public init(_ message: String, caller: String?) {
            self.message = message
            self.caller = caller
        }
    }

    /// The metadata key with which a proxy marks the calls of ``withAuthentication``.
    public static var markKey: StaticString { "quorate-needs-auth" }

    public var refusal: Refusal? { if case .refused(let refusal) = self { refusal } else { nil } }
}
