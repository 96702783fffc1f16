import NIOCore

/// How large a buffered response may be, and how long it may take.
public struct ResponseLimits: Sendable {
    let bodyBytes: Int
    let deadline: NIODeadline
    let headTimeout: Duration?
    let readTimeout: Duration?

    /// - Parameters:
    ///   - deadline: for the whole response, connecting included.
    ///   - headTimeout: until the response begins.
    ///   - readTimeout: between two parts of the response.
    public init(bodyBytes: Int, deadline: NIODeadline, headTimeout: Duration? = nil, readTimeout: Duration? = nil) {
        self.bodyBytes = bodyBytes
        self.deadline = deadline
        self.headTimeout = headTimeout
        self.readTimeout = readTimeout
    }
}

/// One request whose response is buffered whole. Confined to the event loop of its connection, which keeps it alive.
public final class HTTP1Fetch: HTTP1ResponseReceiver {
    private let connection: HTTP1ClientConnection
    private let limits: ResponseLimits
    private var completion: ((Result<HTTPResponse, HTTP1ClientError>) -> Void)?
    private var response = HTTPResponse(status: 0)
    private var timer: DelayedCall?

    /// Sends the request.
    /// - Parameter completion: called once; before this returns if the connection is already closed.
    @discardableResult
    public init(
        _ request: HTTP1ClientRequest, on connection: HTTP1ClientConnection, _ limits: ResponseLimits,
        completion: @escaping (Result<HTTPResponse, HTTP1ClientError>) -> Void
    ) {
        self.connection = connection
        self.limits = limits
        self.completion = completion
        startTimer(limits.headTimeout)
        connection.send(request, to: self)
    }

    /// Closes the connection of an unfinished request. The completion is not called.
    public func cancel() {
        timer?.cancel()
        if completion.take() != nil { connection.abandon() }
    }

    public func responseBegan(status: Int, fields: [HTTPField]) {
        response = HTTPResponse(status: status, fields: fields)
        startTimer(limits.readTimeout)
    }

    public func responseBody(_ bytes: ByteBuffer) {
        guard response.body.count + bytes.readableBytes <= limits.bodyBytes else { return abort(.responseTooLarge) }
        bytes.withUnsafeReadableBytes { response.body += $0 }
        if limits.readTimeout != nil { startTimer(limits.readTimeout) }
    }

    public func responseEnded() { finish(.success(response)) }
    public func responseFailed(_ error: HTTP1ClientError) { finish(.failure(error)) }

    private func startTimer(_ timeout: Duration?) {
        timer?.cancel()
        let left = Duration.nanoseconds((limits.deadline - connection.eventLoop.now).nanoseconds)
        // After the deadline, a part of the allowance is used up.
        let extra: () -> Duration = { [connection] in connection.allowance + min(left, .zero) }
        timer = DelayedCall(connection.eventLoop, min(timeout ?? left, left), extendedBy: extra) { [self] in abort(.timedOut) }
    }

    private func abort(_ cause: HTTP1ClientError.Cause) {
        connection.abandon()
        responseFailed(HTTP1ClientError(cause, connection.progress))
    }

    private func finish(_ result: Result<HTTPResponse, HTTP1ClientError>) {
        timer.take()?.cancel()
        completion.take()?(result)
    }
}
