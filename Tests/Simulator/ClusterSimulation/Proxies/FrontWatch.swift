import EtcdAPI
import Host
import Watch

/// How the members behind a proxy order the responses of a watch stream.
enum WatchManner: CaseIterable {
    case quorate
    /// Events and progress have a queue of their own, which responses to creations and cancellations overtake. Some progress requests are dropped.
    case etcd
    /// As `etcd`, but every progress request is answered at once, ahead of events.
    case oldEtcd
}

/// A watch stream of a member, as its client port serves it to a proxy.
final class FrontWatch: WatchOutput {
    private let hub: WatchHub
    private unowned let proxy: SimulatedProxy
    private var stream: WatchStream?
    private let pass: ([UInt8]) -> Void
    /// Marks the responses, so that a client can tell whose credentials one was made for.
    private let tenant: UInt8
    private var queued: [WatchResponse] = []
    private var isScheduled = false
    private var lastHeader = ResponseHeader()

    var isWritable: Bool { true }

    init(_ hub: WatchHub, _ proxy: SimulatedProxy, tenant: UInt8, pass: @escaping ([UInt8]) -> Void) {
        self.hub = hub
        self.proxy = proxy
        self.tenant = tenant
        self.pass = pass
        stream = hub.open(self)
    }

    static func tenant(of header: ResponseHeader?) -> UInt8 { UInt8(truncatingIfNeeded: header?.memberId ?? 0) }

    func handle(_ request: WatchRequest, refusal: EtcdError?) {
        guard let stream else { return }
        guard proxy.manner == .oldEtcd, case .progressRequest = request.requestUnion else {
            return hub.handle(request, on: stream, refusal: refusal)
        }
        lastHeader.revision = hub.newestRevision
        pass(framed(WatchResponse(header: lastHeader, watchId: -1)))
    }

    func close() {
        if let stream { hub.close(stream) }
        stream = nil
    }

    func send(_ encoded: UnsafeRawBufferPointer) {
        guard var response = try? WatchResponse(decoding: encoded) else { preconditionFailure("a hub's response can be read") }
        lastHeader = response.header ?? lastHeader
        lastHeader.memberId = lastHeader.memberId << 8 | UInt64(tenant)
        response.header = lastHeader
        let isControl = response.created || (response.canceled && response.compactRevision == 0)
        guard proxy.manner != .quorate, !isControl else {
            if !response.created { queued.removeAll { $0.watchId == response.watchId } }
            return pass(framed(response))
        }
        if response.watchId == -1, proxy.draw(0..<5) == 0 { return }
        queued.append(response)
        if !exchange(&isScheduled, with: true) { scheduleQueue() }
    }

    /// Sometimes the queue stalls, and often only its first response is sent.
    private func scheduleQueue() {
        proxy.cluster.schedule(after: .milliseconds(proxy.draw(0..<4) == 0 ? proxy.draw(0..<900) : proxy.draw(0..<3))) {
            [weak self] in
            guard let self, stream != nil else { return }
            let count = proxy.draw(0..<2) == 0 ? 1 : queued.count
            for response in queued.prefix(count) { pass(framed(response)) }
            queued = Array(queued.dropFirst(count))
            if queued.isEmpty { isScheduled = false } else { scheduleQueue() }
        }
    }
}
