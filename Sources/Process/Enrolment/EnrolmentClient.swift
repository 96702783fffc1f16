import Addresses
import Bytes
import EtcdClient
import GRPC
import HTTP
import NIOCore
import Polling
import TLS

/// Sends enrolment requests to a member's client port, and waits for the responses.
public struct EnrolmentClient: Sendable {
    /// Signs the channel binding of a connection.
    public typealias Prover = @Sendable ([UInt8]) -> String

    public static let proofField: String = "quorate-proof"
    private static let connectTimeout: Duration = .seconds(5)

    private let context: TLSClientContext
    private let timeout: Duration

    /// - Parameters:
    ///   - settings: with a certificate, which may be self-signed.
    ///   - timeout: by default, a member may wait for a leader, a connection to the joiner and two membership changes.
    public init(_ settings: TLSClientSettings, timeout: Duration = .seconds(45)) throws(TLSError) {
        self.timeout = timeout
        var settings = settings
        settings.applicationProtocols = [EnrolmentPeer.applicationProtocol]
        context = try TLSClientContext(settings)
    }

    public func send(_ route: EnrolmentRoute, _ body: JSON = .object([]), to address: EndpointAddress) throws(EnrolmentError)
        -> JSON
    {
        try send(route, body, to: address, proving: nil).json
    }

    /// Also returns the channel binding, against which the caller verifies the server's proof.
    public func send(_ route: EnrolmentRoute, _ body: JSON, to address: EndpointAddress, proving prove: Prover?)
        throws(EnrolmentError) -> (json: JSON, binding: [UInt8]?)
    {
        let (response, binding): (HTTPResponse, [UInt8]?)
        do { (response, binding) = try post(route, body.bytes(), to: address, prove) } catch {
            throw Self.failure(error, address)
        }
        guard let json = try? JSON(parsing: response.body) else {
            throw EnrolmentError("\(address.authority) does not accept enrolment (HTTP status \(response.status))")
        }
        guard response.status == 200 else {
            throw EnrolmentError(json.text(of: "error"), response.status == 429 || response.status == 503 ? .busy : .refused)
        }
        return (json, binding)
    }

    /// From the first of a member's client URLs that responds; nil if none does, as with etcd and earlier releases.
    public func report(from urls: [String]) -> MemberReport? {
        for address in urls.compactMap({ try? EndpointAddress(parsing: $0) }) where address.scheme == .https {
            if let json = try? send(.report, to: address) { return MemberReport(json) }
        }
        return nil
    }

    private func post(_ route: EnrolmentRoute, _ body: [UInt8], to address: EndpointAddress, _ prove: Prover?) throws -> (
        HTTPResponse, [UInt8]?
    ) {
        // Those two list every holder that is connected to the member.
        let limit: Int = route == .rotation || route == .holders ? 128 << 20 : 1 << 20
        let path: String = route.rawValue
        let group = PollingEventLoopGroup(name: "enrolment")
        defer { try? group.syncShutdownGracefully() }
        let eventLoop = group.next()
        let fields = [
            HTTPField("host", address.authority), HTTPField("connection", "close"), HTTPField("content-length", "\(body.count)"),
        ]
        return try eventLoop.flatSubmit { [context, timeout] in
            let promise = eventLoop.makePromise(of: (HTTPResponse, [UInt8]?).self)
            let proof = NIOLoopBound(SessionProof(prove), eventLoop: eventLoop)
            let connection = HTTP1ClientConnection(
                to: GRPCTarget(address).address, on: eventLoop, within: min(timeout, Self.connectTimeout), allowsForDistance: true
            ) {
                try $0.pipeline.syncOperations.addHandlers(context.makeHandler(host: address.host), proof.value)
            }
            proof.value.connection = connection
            HTTP1Fetch(
                HTTP1ClientRequest("POST", path, fields: fields, body: body), on: connection,
                ResponseLimits(bodyBytes: limit, deadline: eventLoop.now + TimeAmount(timeout))
            ) { promise.completeWith($0.map { ($0, proof.value.binding) }.mapError { $0 }) }
            return promise.futureResult
        }.wait()
    }

    private static func failure(_ error: any Error, _ address: EndpointAddress) -> EnrolmentError {
        guard case .error(TLSError.handshake(let reason))? = (error as? HTTP1ClientError)?.cause else {
            return EnrolmentError("\(address.authority): \(error)", .unreachable)
        }
        guard reason.hasSuffix("no application protocol") else { return EnrolmentError("\(address.authority): \(reason)") }
        return EnrolmentError(
            "\(address.authority) does not accept enrolment: the member is still starting, or has no pki-dir", .unreachable)
    }
}
