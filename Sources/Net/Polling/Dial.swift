import Glibc
import NIOCore

/// One attempt to connect to a host. Of several addresses the next gets its turn when the one before has failed, or has said nothing
/// for a moment; whichever connects first is taken (RFC 8305). Confined to its loop, which keeps it while it goes on.
public final class Dial {
    public enum Failure: Error {
        case noAddress(reason: String)
        /// Of several addresses, the first that failed.
        case failed(SocketError, SocketAddress)
        case timedOut
    }

    /// An address that says nothing is not waited for alone for longer than this (RFC 8305, section 8: 250 ms).
    public static let patience = TimeAmount.milliseconds(250)

    private let loop: PollingEventLoop
    private let limit: TimeAmount
    private let source: SocketAddress?
    private var firstFailure: Failure?
    private var patience = Dial.patience
    /// Addresses that have not been tried.
    private var addresses: ArraySlice<SocketAddress> = []
    private var running: [Connecting] = []
    private var deadline: Scheduled<Void>?
    private var nextTurn: Scheduled<Void>?
    /// nil once it was called, or will not be.
    private var done: ((Result<Int32, Failure>) -> Void)?

    /// - Parameters:
    ///   - limit: for all addresses together, names not counted.
    ///   - source: where connections come from, its port 0; nil leaves that to the system.
    ///   - done: gets a descriptor that the loop watches already, for the dial. The new owner has to watch it in the dial's place.
    public init(
        _ loop: PollingEventLoop, limit: Duration, from source: SocketAddress? = nil,
        _ done: @escaping (Result<Int32, Failure>) -> Void
    ) {
        self.loop = loop
        self.limit = TimeAmount(limit)
        self.source = source
        self.done = done
    }

    public func connect(toSocket path: String) {
        guard let address = try? SocketAddress(unixDomainSocketPath: path) else {
            return finish(.failure(.noAddress(reason: "the path is too long for a socket")))
        }
        start([address])
    }

    public func connect(to host: String, port: Int) {
        if let address = try? SocketAddress(ipAddress: host, port: port) { return start([address]) }
        HostLookup.addresses(of: host, port: port, on: loop).assumeIsolated().whenComplete { result in
            switch result {
            case .success(let found): self.start(found)
            case .failure(let error): self.finish(.failure(.noAddress(reason: "\(error)")))
            }
        }
    }

    /// Stops connecting; `done` is not called.
    public func cancel() {
        done = nil
        rest()
    }

    /// All of them have their turn before the limit, in the order given.
    func start(_ found: [SocketAddress]) {
        loop.assertInEventLoop()
        guard done != nil, !found.isEmpty else { return finish(.failure(.noAddress(reason: LookupError.noSuchHost))) }
        patience = min(patience, .nanoseconds(limit.nanoseconds / Int64(found.count)))
        addresses = found[...]
        deadline = loop.assumeIsolated().scheduleTask(in: limit) { self.finish(.failure(.timedOut)) }
        next()
    }

    private func next() {
        nextTurn?.cancel()
        nextTurn = nil
        while let address = addresses.popFirst() {
            do throws(SocketError) {
                running.append(Connecting(try Sockets.startConnecting(to: address, from: source), address, self, loop))
                guard !addresses.isEmpty else { return }
                nextTurn = loop.assumeIsolated().scheduleTask(in: patience) { self.next() }
                return
            } catch { firstFailure = firstFailure ?? .failed(error, address) }
        }
        if running.isEmpty { finish(.failure(firstFailure ?? .timedOut)) }
    }

    fileprivate func ended(_ connecting: Connecting) {
        running.removeAll { $0 === connecting }
        let code = Sockets.takeError(connecting.descriptor)
        guard code != 0 else { return finish(.success(connecting.descriptor)) }
        loop.close(connecting.descriptor)
        firstFailure = firstFailure ?? .failed(SocketError("connect", code), connecting.address)
        next()
    }

    private func rest() {
        for timer in [deadline, nextTurn] { timer?.cancel() }
        (deadline, nextTurn) = (nil, nil)
        for connecting in running { loop.close(connecting.descriptor) }
        running = []
        addresses = []
    }

    private func finish(_ result: Result<Int32, Failure>) {
        rest()
        let told = done
        done = nil
        told?(result)
    }
}

/// A socket on its way to one address.
private final class Connecting: PolledSocket {
    let descriptor: Int32
    let address: SocketAddress
    private let dial: Dial

    init(_ descriptor: Int32, _ address: SocketAddress, _ dial: Dial, _ loop: PollingEventLoop) {
        self.descriptor = descriptor
        self.address = address
        self.dial = dial
        loop.watch(descriptor, for: self)
    }

    func ready(_ readiness: Readiness) {
        if !readiness.isDisjoint(with: [.writable, .hangUp, .failed]) { dial.ended(self) }
    }

    func goOn() {}
}
