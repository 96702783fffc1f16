import HTTP
import NIOCore
import Polling
import Synchronization
import TLS

/// The way to a service, and the region that requests to it are signed for.
struct ServiceRoute: Sendable {
    let address: ServiceAddress
    var proxy: HTTPProxy?
    var region = ""
}

/// What a client needs to know of a bucket, or of a service that issues credentials.
struct ServiceSettings: Sendable {
    var route: ServiceRoute
    /// The service's name in signatures.
    var signingName = ""
    /// Names an object of the service in errors.
    var place: @Sendable (_ key: String) -> String
    /// The route to a bucket that turns out to be in another region; nil if there is none.
    var routeInRegion: @Sendable (String) -> ServiceRoute? = { _ in nil }
    var trustedAuthorityFile: String
    var waits: RetryWaits
    var stillTrying: @Sendable (ObjectStorageProblem) -> Void
}

/// Runs a ``StorageClient`` on a thread of its own, for callers that block. Calls may come from any other thread.
final class ServiceClient: Sendable {
    private let group: PollingEventLoopGroup
    private let eventLoop: any EventLoop
    private let client: NIOLoopBoundBox<StorageClient>
    private let requests = Atomic<Int>(0)

    /// Connects to nothing yet.
    init(_ settings: ServiceSettings) throws(ObjectStorageProblem) {
        var security: TLSClientContext?
        if settings.route.address.isSecure || settings.route.proxy?.isSecure == true {
            var files = TLSClientSettings()
            files.trustedAuthorityFile = settings.trustedAuthorityFile
            files.applicationProtocols = ["http/1.1"]
            do { security = try TLSClientContext(files) } catch {
                throw ObjectStorageProblem(.settings, settings.place(""), "\(error)")
            }
        }
        group = PollingEventLoopGroup()
        eventLoop = group.next()
        client = .makeBoxSendingValue(StorageClient(settings, security, eventLoop), eventLoop: eventLoop)
    }

    /// Cancels the requests that are under way.
    func close() {
        try? eventLoop.submit { [client] in client.value.close() }.wait()
        try? group.syncShutdownGracefully()
    }

    /// - Parameter credentials: nil for a request that is not signed.
    func begin(_ request: StorageRequest, as credentials: StorageCredentials?) -> PendingAnswer {
        let id = requests.add(1, ordering: .relaxed).newValue
        let promise = eventLoop.makePromise(of: Result<HTTPResponse, ObjectStorageProblem>.self)
        eventLoop.execute { [client] in client.value.begin(request, as: credentials, id: id) { promise.succeed($0) } }
        let cancel: () -> Void = { [eventLoop, client] in eventLoop.execute { client.value.cancel(id) } }
        return PendingAnswer(future: promise.futureResult, cancel: cancel)
    }
}

/// The answer to a request that is under way.
struct PendingAnswer {
    fileprivate let future: EventLoopFuture<Result<HTTPResponse, ObjectStorageProblem>>
    let cancel: () -> Void
    /// May send a refused request once more. It runs on the waiting thread, and so may block.
    var resend: (ServerRefusal) -> PendingAnswer? = { _ in nil }

    func wait() throws(ObjectStorageProblem) -> HTTPResponse {
        do { return try future.wait().get() } catch let problem as ObjectStorageProblem {
            guard let second = problem.refusal.flatMap(resend) else { throw problem }
            return try second.wait()
        } catch { throw ObjectStorageProblem(.unavailable, "object storage", "\(error)") }
    }
}
