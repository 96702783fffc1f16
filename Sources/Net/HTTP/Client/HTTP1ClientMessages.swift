import Bytes

/// A request that an ``HTTP1ClientConnection`` sends.
public struct HTTP1ClientRequest: Sendable {
    let method: String
    let target: String
    var fields: [HTTPField]
    var body: [UInt8]

    /// - Parameters:
    ///   - target: the path with its query.
    ///   - fields: with `host` and, where needed, `content-length`.
    public init(_ method: String, _ target: String, fields: [HTTPField], body: [UInt8] = []) {
        self.method = method
        self.target = Self.escaped(target)
        self.fields = fields
        self.body = body
    }

    /// False if the method or a field cannot be written as HTTP/1.1. Sending such a request closes the connection.
    public var isValid: Bool {
        let isToken = { (text: String) in !text.isEmpty && text.utf8.allSatisfy { Self.isAlphanumeric($0, or: "!#$%&'*+-.^_`|~") }
        }
        return isToken(method) && !target.isEmpty
            && fields.allSatisfy { isToken($0.name) && $0.value.utf8.allSatisfy { $0 == 9 || ($0 >= 0x20 && $0 != 0x7f) } }
    }

    /// Percent-encodes what RFC 3986 does not allow in a target. Browsers and curl send `{`, `|` and UTF-8 as they are.
    private static func escaped(_ target: String) -> String {
        let isAllowed = { (byte: UInt8) in isAlphanumeric(byte, or: "-._~:/?#[]@!$&'()*+,;=%") }
        guard !target.utf8.allSatisfy(isAllowed) else { return target }
        return String(decoding: PercentEncoding.encode(bytes: Array(target.utf8), keeping: isAllowed), as: UTF8.self)
    }

    private static func isAlphanumeric(_ byte: UInt8, or others: String) -> Bool {
        (0x30...0x39).contains(byte) || (0x61...0x7a).contains(byte | 0x20) || others.utf8.contains(byte)
    }
}

/// A complete response.
public struct HTTPResponse: Sendable {
    public var status: Int
    /// Names are in lower case.
    public var fields: [HTTPField]
    public var body: [UInt8]

    public init(status: Int, fields: [HTTPField] = [], body: [UInt8] = []) {
        self.status = status
        self.fields = fields
        self.body = body
    }

    /// The first value of a field; `name` is in lower case.
    public func first(_ name: String) -> String? { fields.first { $0.name == name }?.value }

    public var text: String { String(decoding: body, as: UTF8.self) }
}

/// Why an HTTP/1.1 request got no complete response.
public struct HTTP1ClientError: Error, CustomStringConvertible {
    public enum Cause: Sendable {
        case closedByServer, closedByClient
        /// One of the ``ResponseLimits`` was exceeded.
        case timedOut, responseTooLarge
        /// A ``DialError``, or an error of the socket or of TLS.
        case error(any Error)
        /// The server's bytes are not HTTP.
        case malformed(String)
    }

    public enum Progress: Sendable {
        /// Nothing was written, so any request is safe to resend.
        case notSent
        case sent, responseBegan
    }

    public let cause: Cause
    public let progress: Progress

    init(_ cause: Cause, _ progress: Progress) {
        self.cause = cause
        self.progress = progress
    }

    public var description: String {
        switch cause {
        case .closedByServer: "the server closed the connection"
        case .closedByClient: "the connection was closed"
        case .timedOut: "the request timed out"
        case .responseTooLarge: "the response is too large"
        case .malformed(let reason): reason
        case .error(let error): "\(error)"
        }
    }
}
