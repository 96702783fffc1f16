import HTTP
import NIOCore
import TLS

/// One request until it has succeeded, was refused, or has failed too often. Confined to the client's event loop.
final class StorageExchange {
    private let client: StorageClient
    private let request: StorageRequest
    private var done: ((Result<HTTPResponse, ObjectStorageProblem>) -> Void)?
    private var schedule: RetrySchedule
    private var fetch: HTTP1Fetch?
    /// The pause before the next attempt.
    private var backoff: DelayedCall?
    private let credentials: StorageCredentials?
    /// The region that the current attempt is signed for.
    private var region = ""
    private var mayChangeRegion = true

    init(
        _ client: StorageClient, _ request: StorageRequest, _ credentials: StorageCredentials?,
        _ done: @escaping (Result<HTTPResponse, ObjectStorageProblem>) -> Void
    ) {
        self.client = client
        self.request = request
        self.done = done
        schedule = RetrySchedule(client.settings.waits)
        self.credentials = credentials
    }

    func begin() {
        region = client.route.region
        let silence = client.settings.waits.silence
        let limits = ResponseLimits(
            bodyBytes: request.longestAnswer,
            deadline: client.eventLoop.now + TimeAmount(silence + request.sendingTime + request.answeringTime),
            headTimeout: silence + request.sendingTime, readTimeout: silence)
        let message = HTTP1ClientRequest(
            request.method, client.target(request), fields: client.fields(request, signedWith: credentials), body: request.body)
        fetch = HTTP1Fetch(message, on: client.connection(), limits) { [self] result in
            switch result {
            case .success(let response): received(response)
            case .failure(let error): failed(error)
            }
        }
    }

    func cancel() { finish(.failure(problem(.unavailable, "the request was canceled"))) }

    private func finish(_ result: Result<HTTPResponse, ObjectStorageProblem>) {
        fetch.take()?.cancel()
        backoff?.cancel()
        done.take()?(result)
    }

    private func problem(_ kind: ObjectStorageProblem.Kind, _ text: String) -> ObjectStorageProblem {
        let route = client.route.proxy.map { " via the proxy \($0.address)" } ?? ""
        return ObjectStorageProblem(kind, client.settings.place(request.key) + route, text)
    }

    // MARK: The outcome of an attempt

    private func received(_ response: HTTPResponse) {
        guard (200..<300).contains(response.status) else { return refused(ServerRefusal(response), response) }
        guard request.mayFailLate else { return finish(.success(response)) }
        let late = ServerRefusal(response)
        if late.code.isEmpty { finish(.success(response)) } else { refused(late, response) }
    }

    private func failed(_ error: HTTP1ClientError) {
        switch error.cause {
        case .responseTooLarge: finish(.failure(problem(.malformed, "the response exceeds \(request.longestAnswer) bytes")))
        // A retry would fail too: the server cannot prove its name, or the proxy refuses the tunnel.
        case .error(TLSError.handshake): finish(.failure(problem(.refused, error.description)))
        case .error(let refusal as ProxyTunnel.RefusalError) where refusal.isPermanent:
            finish(.failure(problem(.refused, error.description)))
        default: retry(after: nil, problem(.unavailable, error.description))
        }
    }

    private func refused(_ refusal: ServerRefusal, _ response: HTTPResponse) {
        let isElsewhere = !refusal.region.isEmpty && refusal.region != region
        if isElsewhere, refusal.isOfRegion, mayChangeRegion, client.move(to: refusal.region) {
            mayChangeRegion = false
            return begin()
        }
        var problem = problem(refusal.kind, refusal.text + (isElsewhere ? "; the bucket is in region \(refusal.region)" : ""))
        problem.refusal = refusal
        retry(after: refusal, problem, serverDate: response.field("date"))
    }

    private func retry(after refusal: ServerRefusal?, _ problem: ObjectStorageProblem, serverDate: String = "") {
        var random = SystemRandomNumberGenerator()
        switch schedule.step(after: refusal, random: random.next()) {
        case .againWithServerTime where client.adjustClock(to: serverDate): begin()
        case .again(let delay):
            client.settings.stillTrying(problem)
            backoff = DelayedCall(client.eventLoop, delay) { [self] in begin() }
        case .giveUp, .againWithServerTime: finish(.failure(problem))
        }
    }
}
