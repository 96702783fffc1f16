import Addresses
import EtcdAPI
import NIOCore
import Polling

/// Asks the members of a cluster, for programs that wait for each answer: tools, backups, discovery. Its calls block and may come from any
/// thread but the client's own.
public final class ClusterClient: Sendable {
    public let settings: ClientSettings
    private let group: PollingEventLoopGroup
    let eventLoop: any EventLoop
    let core: NIOLoopBoundBox<ClientCore>

    public var endpoints: [EndpointAddress] { settings.endpoints }

    public init(_ settings: ClientSettings) {
        self.settings = settings
        group = PollingEventLoopGroup()
        let eventLoop = group.next()
        self.eventLoop = eventLoop
        core = .makeBoxSendingValue(ClientCore(settings, eventLoop), eventLoop: eventLoop)
    }

    public func close() {
        try? eventLoop.submit { [core] in core.value.close() }.wait()
        try? group.syncShutdownGracefully()
    }

    /// The answer of any endpoint, or of the one that is named.
    public func ask<Request: ClientRequest>(
        _ request: Request, at endpoint: EndpointAddress? = nil, timeout: Duration? = nil
    ) throws(ClientFailure) -> Request.Response {
        let bytes = try call(Request.procedure, request.encoded(), at: endpoint, timeout: timeout).get()
        do { return try Request.Response(decoding: bytes) } catch {
            throw .malformed(.init(endpoint: endpoint ?? settings.endpoints[0], text: "malformed response: \(error)"))
        }
    }

    /// The same for encoded messages.
    public func call(_ procedure: Procedure, _ message: [UInt8], at endpoint: EndpointAddress? = nil, timeout: Duration? = nil)
        -> Result<[UInt8], ClientFailure>
    {
        let endpoints: [EndpointAddress] = endpoint.map { [$0] } ?? settings.endpoints
        let limit: Duration = timeout ?? settings.timeout
        return waitFor { core, done in UnaryExchange(core, procedure, message, at: endpoints, timeout: limit, done).begin() }
    }

    /// Sends the request to all of these endpoints at once. The results are in their order.
    public func askEach<Request: ClientRequest>(_ request: Request, at endpoints: [EndpointAddress], timeout: Duration)
        -> [Result<Request.Response, ClientFailure>]
    {
        let message: [UInt8] = request.encoded()
        let futures: [EventLoopFuture<UnaryExchange.Outcome>] = endpoints.map { endpoint in
            let promise = eventLoop.makePromise(of: UnaryExchange.Outcome.self)
            eventLoop.execute { [core] in
                UnaryExchange(core.value, Request.procedure, message, at: [endpoint], timeout: timeout) { promise.succeed($0) }
                    .begin()
            }
            return promise.futureResult
        }
        return zip(endpoints, futures).map { endpoint, future in
            ((try? future.wait()) ?? .failure(.unreachable([]))).flatMap { bytes in
                Result { try Request.Response(decoding: bytes) }.mapError {
                    .malformed(.init(endpoint: endpoint, text: "malformed response: \($0)"))
                }
            }
        }
    }

    /// Repeats a request until the cluster is back, however long that takes. Carrying it out twice must do no harm.
    /// - Parameter onOutage: called for the first failure.
    public func askThroughOutages<Request: ClientRequest>(
        _ request: Request, onOutage: (ClientFailure) -> Void
    ) throws(ClientFailure) -> Request.Response {
        var isFirst = true
        while true {
            do throws(ClientFailure) {
                return try ask(request, timeout: isFirst ? nil : max(settings.timeout, .seconds(60)))
            } catch {
                guard error.isTemporary else { throw error }
                if isFirst { onOutage(error) }
                isFirst = false
                sleep(.milliseconds(200))
            }
        }
    }

    /// A login was tried, and none has succeeded.
    public var couldNotLogIn: Bool { waitFor { core, done in done(.success(core.hasLoggedIn == false)) } == .success(true) }

    /// What members know this client by, for programs that have connections of their own; empty where there are no users.
    public func token() throws(ClientFailure) -> String {
        let (endpoints, limit) = (settings.endpoints, settings.timeout)
        return try waitFor { core, done in
            core.whenLoggedIn(at: endpoints, timeout: limit) { done($0.map { .failure($0) } ?? .success(core.token ?? "")) }
        }.get()
    }

    /// Begins something on the client's loop and waits until it is done.
    func waitFor<Value: Sendable>(
        _ begin: @escaping @Sendable (ClientCore, @escaping (Result<Value, ClientFailure>) -> Void) -> Void
    ) -> Result<Value, ClientFailure> {
        let promise = eventLoop.makePromise(of: Result<Value, ClientFailure>.self)
        eventLoop.execute { [core] in begin(core.value) { promise.succeed($0) } }
        do { return try promise.futureResult.wait() } catch { return .failure(.unreachable([])) }
    }
}
