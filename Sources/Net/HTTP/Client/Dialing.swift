import NIOCore
import Polling

/// Why a connection was not made, in the words of Go, which operators know from etcd.
public enum DialError: Error, Equatable, Sendable, CustomStringConvertible {
    /// "dial tcp 10.0.0.1:2380: i/o timeout"
    case timedOut(String)
    /// "dial tcp: lookup node.test: no such host"
    case unknownHost(String, reason: String = LookupError.noSuchHost)
    /// "dial tcp 127.0.0.1:2380: connect: connection refused"
    case failed(String, reason: String)

    public var description: String {
        switch self {
        case .timedOut(let place): "dial \(place): i/o timeout"
        case .unknownHost(let host, let reason): "dial tcp: lookup \(host): \(reason)"
        case .failed(let place, let reason): "dial \(place): connect: \(reason)"
        }
    }

    public static func timedOut(_ address: ConnectAddress) -> DialError { .timedOut(address.place) }

    fileprivate init(_ failure: Dial.Failure, _ address: ConnectAddress) {
        switch (failure, address) {
        case (.timedOut, _): self = .timedOut(address)
        case (.noAddress(let reason), .tcp(let host, _)): self = .unknownHost(host, reason: reason)
        case (.noAddress(let reason), .unix): self = .failed(address.place, reason: reason)
        case (.failed(let error, let tried), .tcp): self = .failed("tcp \(tried.peerDescription)", reason: error.reason)
        case (.failed(let error, _), .unix): self = .failed(address.place, reason: error.reason)
        }
    }
}

extension ConnectAddress {
    fileprivate var place: String {
        switch self {
        case .tcp: "tcp \(self)"
        case .unix(let path): "unix \(path)"
        }
    }

    /// Connects, and adds the handlers to the connection that is established. The addresses of a name are tried one after the other, each as
    /// soon as the one before has failed or has not answered for a moment (RFC 8305). So handlers belong to one connection only, and none of
    /// them is told of an address that refused.
    /// - Parameters:
    ///   - limit: for all addresses together, with the name's lookup.
    ///   - tcpLimit: a shorter one that leaves out the lookup.
    ///   - source: where the connection comes from, its port 0; nil leaves that to the system.
    ///   - configure: adds the handlers, on `eventLoop`. The connection is closed if it throws. `channelActive` follows.
    /// - Returns: fails with ``DialError`` or what `configure` threw.
    public func connect(
        on eventLoop: any EventLoop, within limit: Duration, tcpLimit: Duration? = nil, from source: SocketAddress? = nil,
        configure: @escaping (any Channel) throws -> Void
    ) -> EventLoopFuture<any Channel> {
        connect(on: eventLoop, within: limit, tcpLimit: tcpLimit, from: source, configure: configure) { dial in
            switch self {
            case .tcp(let host, let port): dial.connect(to: host, port: port)
            case .unix(let path): dial.connect(toSocket: path)
            }
        }
    }

    /// - Parameter begin: gives the dial its addresses.
    func connect(
        on eventLoop: any EventLoop, within limit: Duration, tcpLimit: Duration? = nil, from source: SocketAddress?,
        configure: @escaping (any Channel) throws -> Void, begin: @escaping (Dial) -> Void
    ) -> EventLoopFuture<any Channel> {
        guard let loop = eventLoop as? PollingEventLoop else {
            return eventLoop.makeFailedFuture(EventLoopError.unsupportedOperation)
        }
        let made = loop.makePromise(of: (any Channel).self)
        let dial = Dial(loop, limit: tcpLimit ?? limit, from: source) { result in
            let descriptor = result.mapError { DialError($0, self) }
            made.completeWith(Result { try PolledChannel.open(descriptor.get(), to: nil, on: loop, configure: configure) })
        }
        // It fails too when the loop ends.
        let timer = loop.scheduleTask(in: TimeAmount(limit)) { () -> Void in throw DialError.timedOut(self) }
        timer.futureResult.cascadeFailure(to: made)
        made.futureResult.assumeIsolated().whenComplete { _ in
            dial.cancel()
            timer.cancel()
        }
        // A dial may fail at once, and callers are not ready to hear of that before they have returned.
        loop.assumeIsolated().execute { begin(dial) }
        return made.futureResult
    }
}
