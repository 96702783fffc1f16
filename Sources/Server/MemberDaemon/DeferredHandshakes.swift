import Glibc
import HTTP
import NIOCore
import Polling
import TLS

/// Lets the gRPC clients of a TLS port wait for a member that is starting, as etcd does, so that each costs one handshake.
/// Other clients may be health probes, and are passed on at once. Confined to one event loop.
final class DeferredHandshakes {
    private final class Client: PolledSocket {
        let connection: AcceptedConnection
        unowned let owner: DeferredHandshakes
        var isDeferred: Bool = false

        init(_ connection: AcceptedConnection, _ owner: DeferredHandshakes) {
            self.connection = connection
            self.owner = owner
        }

        func ready(_ readiness: Readiness) { owner.inspect(self, hasLeft: !readiness.isDisjoint(with: [.failed, .inputEnds])) }
        func goOn() {}
    }

    /// A client that has sent no whole ClientHello by then is passed on, and meets the server's own timeouts.
    private static let helloTimeout: TimeAmount = .seconds(5)

    private let loop: PollingEventLoop
    private let gate: ConnectionGate
    private let mayDefer: () -> Bool
    private let passOn: (AcceptedConnection) -> Void
    private var listener: Listener?
    private var clients: [Int32: Client] = [:]
    private var buffer: [UInt8] = Array(repeating: 0, count: ClientHelloPreview.longestRecord)

    /// - Parameter gate: limits the clients that wait. Further ones are passed on.
    init(
        listeningOn descriptor: Int32, _ loop: PollingEventLoop, _ gate: ConnectionGate, mayDefer: @escaping () -> Bool,
        passOn: @escaping (AcceptedConnection) -> Void
    ) {
        self.loop = loop
        self.gate = gate
        self.mayDefer = mayDefer
        self.passOn = passOn
        listener = Listener(loop, descriptor) { [self] in accept(AcceptedConnection(descriptor: $0, client: $1)) }
    }

    /// Passes on all clients if they may no longer wait.
    func review() {
        if !mayDefer() { clients.values.map(release).forEach(passOn) }
    }

    /// Stops accepting, and returns the clients that wait. Nothing has been read from them.
    func end() -> [AcceptedConnection] {
        listener.take()?.close()
        return clients.values.map(release)
    }

    private func accept(_ connection: AcceptedConnection) {
        guard mayDefer(), gate.tryEnter() else { return passOn(connection) }
        let client = Client(connection, self)
        clients[connection.descriptor] = client
        loop.watch(connection.descriptor, for: client)
        loop.assumeIsolated().scheduleTask(in: Self.helloTimeout) { [weak self, weak client] in
            guard let self, let client, clients[connection.descriptor] === client, !client.isDeferred else { return }
            passOn(release(client))
        }
    }

    private func inspect(_ client: Client, hasLeft: Bool) {
        guard !client.isDeferred else {
            if hasLeft { close(release(client).descriptor) }
            return
        }
        let count: Int = recv(client.connection.descriptor, &buffer, ClientHelloPreview.longestRecord, Int32(MSG_PEEK))
        let preview = ClientHelloPreview(firstBytes: buffer.prefix(max(0, count)))
        if preview == .other {
            passOn(release(client))
        } else if hasLeft {
            close(release(client).descriptor)
        } else {
            client.isDeferred = preview == .grpc
        }
    }

    private func release(_ client: Client) -> AcceptedConnection {
        clients[client.connection.descriptor] = nil
        loop.forget(client.connection.descriptor)
        gate.leave()
        return client.connection
    }
}
