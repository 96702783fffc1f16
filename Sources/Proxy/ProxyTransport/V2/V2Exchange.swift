import Budget
import EtcdAPI
import Forwarding
import HTTP
import Host
import LinuxHost
import V2API

/// The I/O of one v2 request. It outlives its response while leases and expired directories are cleaned up.
final class V2Exchange: V2Transport {
    /// The request's state and its calls.
    private static let overhead: Int = 8 << 10

    private let forwarder: V2Forwarder
    private let exchange: HTTPExchange
    private let recorder: RequestRecorder?
    private var charge: Charge = Charge()
    private var reads: [ObjectIdentifier: V2Call] = [:]
    private var hasClientLeft: Bool = false
    private var watch: V2Call?
    private var timer: (any LoopTimer)?

    init(_ forwarder: V2Forwarder, _ exchange: HTTPExchange, _ recorder: RequestRecorder?) {
        (self.forwarder, self.exchange, self.recorder) = (forwarder, exchange, recorder)
        _ = hold(0)
        exchange.onCancel = { [self] in clientLeft() }
    }

    deinit { charge.set(0, on: account) }

    private var account: ClientAccount { exchange.connection.account }
    var now: Instant { forwarder.balancer.now }
    var wallTime: Int64 { Int64(SystemClock.wallNanoseconds() / 1_000_000) }
    var hasLeader: Bool { forwarder.balancer.view.leaderlessSince == nil }
    var isClientWaiting: Bool { exchange.isOpen }

    func hold(_ bytes: Int) -> V3Error? {
        // A value is also decoded, and in a transaction.
        let total: Int = Self.overhead + 3 * (exchange.request.body.count + exchange.request.query.utf8.count) + bytes
        if let error = account.refusal(ofResponse: bytes, adding: total - charge.bytes) { return error }
        charge.set(total, on: account)
        return nil
    }

    func call(_ procedure: Procedure, _ request: [UInt8], token: String?, _ completion: @escaping V2Call.Completion) {
        let call: V2Call = V2Call(forwarder, exchange.connection, recorder, procedure, [request], token: token)
        let id: ObjectIdentifier = ObjectIdentifier(call)
        if !call.isWrite {
            guard !hasClientLeft else { return completion(.failure(V2Call.cancelled)) }
            reads[id] = call
        }
        call.receive { [self] result in
            reads[id] = nil
            completion(result)
        }
        call.start()
    }

    private func clientLeft() {
        hasClientLeft = true
        release()
        for read in Array(reads.values) { read.cancel() }
    }

    // MARK: The response

    private func fields(of response: V2Response) -> [HTTPField] {
        var fields: [(name: String, value: String)] = response.fields
        if let cluster = forwarder.balancer.view.clusterID.map(V2Response.clusterField),
            !fields.contains(where: { $0.name == cluster.name })
        {
            fields.append(cluster)
        }
        return fields.map { HTTPField(exchange.request.version == .http2 ? $0.name.lowercased() : $0.name, $0.value) }
    }

    func respond(_ response: V2Response) {
        recorder?.answered(response.status)
        exchange.respond(status: response.status, fields: fields(of: response), body: response.body)
        release()
    }

    func begin(_ head: V2Response) {
        exchange.begin(status: head.status, fields: fields(of: head))
        exchange.flush()
    }

    func write(_ bytes: [UInt8]) { exchange.write(bytes) }

    func end() {
        recorder?.answered(200)
        exchange.end()
        release()
    }

    func abort() {
        recorder?.brokenOff()
        exchange.abort()
        release()
    }

    func whenWritable(_ body: @escaping () -> Void) {
        guard exchange.isOpen else { return }
        guard !exchange.isWritable else { return body() }
        exchange.onWritable = { [exchange] in
            exchange.onWritable = nil
            body()
        }
    }

    func after(_ delay: Instant.Span, _ body: @escaping () -> Void) {
        timer.take()?.cancel()
        if exchange.isOpen { timer = forwarder.balancer.after(delay, body) }
    }

    private func release() {
        watch.take()?.close()
        timer.take()?.cancel()
        recorder?.finish()
        forwarder.waitEnded(self)
    }

    // MARK: The watch

    func openWatch(_ requests: [WatchRequest], token: String?) {
        watch.take()?.close()
        guard exchange.isOpen else { return }
        guard forwarder.waitBegan(self) else { return abort() }
        exchange.needsItsClient = true
        watch = V2Call(forwarder, exchange.connection, recorder, .watch, requests.map { $0.encoded() }, token: token)
        watch?.start()
    }

    func nextWatchResponse(_ completion: @escaping (Result<WatchResponse, V3Error>) -> Void) {
        watch?.receive { [forwarder, exchange] result in
            let decoded: Result<WatchResponse, V3Error> = result.flatMap { bytes in
                (try? WatchResponse(decoding: bytes)).map { .success($0) } ?? .failure(.malformed)
            }
            // Not from within the call, or thousands of buffered responses would nest.
            forwarder.schedule { if exchange.isOpen { completion(decoded) } }
        }
    }
}
