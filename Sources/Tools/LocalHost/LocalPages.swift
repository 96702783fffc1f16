import Addresses
import EtcdClient
import HTTP
import NIOCore
import Polling
import TLS

/// Pages of the daemons on this host.
public final class LocalPages {
    public struct Problem: Error {
        public let reason: String
        public let isTimeout: Bool
        /// A process accepted the connection and then ended it, as a member does for a certificate that it rejects.
        public let isRejection: Bool
    }

    private static let patience = Duration.seconds(3)
    private static let timeoutText: String = "no response within \(patience)"
    /// A page of metrics with thousands of families.
    private static let longestPage = 16 << 20

    /// To a request without TLS, daemons that want it say status 400, or nothing that makes sense.
    public static let guessOfTLS = " (does it require https?)"

    private let group = PollingEventLoopGroup()

    public init() {}

    deinit { try? group.syncShutdownGracefully() }

    /// - Parameter security: for an address that wants TLS.
    public func get(_ address: EndpointAddress, _ path: String, _ security: TLSClientSettings) -> Result<HTTPResponse, Problem> {
        begin(address, path, security)()
    }

    /// Sends the request, as a POST if it has a body, and returns a function that waits for the response.
    public func begin(_ address: EndpointAddress, _ path: String, _ security: TLSClientSettings, body: [UInt8]? = nil)
        -> () -> Result<HTTPResponse, Problem>
    {
        let response = address.get(
            path, on: group.next(), security: MemberTransport(security), timeout: Self.patience,
            maximumBodyBytes: Self.longestPage, posting: body)
        // Releasing this object would stop the event loop that the response needs.
        return { withExtendedLifetime(self) { Self.wait(for: response, from: address) } }
    }

    private static func wait(for response: EventLoopFuture<HTTPResponse>, from address: EndpointAddress) -> Result<
        HTTPResponse, Problem
    > {
        Result { try response.wait() }.mapError { error in
            let reason = Self.text(error, address)
            return Problem(reason: reason, isTimeout: reason == Self.timeoutText, isRejection: Self.isRejection(error))
        }
    }

    private static func isRejection(_ error: any Error) -> Bool {
        switch (error as? HTTP1ClientError)?.cause {
        case nil, .timedOut, .closedByClient, .error(is DialError): false
        case .closedByServer, .malformed, .responseTooLarge, .error: true
        }
    }

    private static func text(_ error: any Error, _ address: EndpointAddress) -> String {
        switch (error as? HTTP1ClientError)?.cause {
        case .timedOut, .error(DialError.timedOut): timeoutText
        case .closedByServer, .malformed, .responseTooLarge: "\(error)" + (address.isSecure ? "" : guessOfTLS)
        case .error(DialError.unknownHost(let host, LookupError.noSuchHost)): "unknown host \(host)"
        case .error(DialError.failed(_, let reason)): reason
        case .error(let error as SocketError): error.reason
        default: "\(error)"
        }
    }
}
