import NIOCore
import Synchronization

/// Closes a listener's connections once the CA that verified them has left its bundle. One for all event loops.
final class TrustedConnections: Sendable {
    private struct State {
        var trusted: Set<[UInt8]> = []
        /// For handshakes that began before the bundle changed.
        var retired: Set<[UInt8]> = []
        /// Bounded by the listeners' limit on connections.
        var connections: [ObjectIdentifier: (authority: [UInt8], channel: any Channel)] = [:]
    }

    /// Lets the requests of a client that has a new certificate finish while it reconnects.
    private static let drainTime: TimeAmount = .seconds(2)

    private let bundleFile: String
    private let state: Mutex<State> = Mutex(State())

    init(bundleFile: String) {
        self.bundleFile = bundleFile
        bundleChanged()
    }

    func add(_ channel: any Channel, authority: [UInt8]) {
        let key: ObjectIdentifier = ObjectIdentifier(channel)
        let isRetired: Bool = state.withLock { state in
            state.connections[key] = (authority, channel)
            return state.retired.contains(authority)
        }
        channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.connections[key] = nil } }
        if isRetired { Self.close(channel) }
    }

    /// A bundle that cannot be read changes nothing.
    func bundleChanged() {
        guard let bundle = try? CertificateDetails.all(inFile: bundleFile), !bundle.isEmpty else { return }
        let trusted: Set<[UInt8]> = Set(bundle.map(\.publicKeyHash))
        let channels: [any Channel] = state.withLock { state in
            let removed: Set<[UInt8]> = exchange(&state.trusted, with: trusted).subtracting(trusted)
            state.retired = removed.isEmpty ? state.retired.subtracting(trusted) : removed
            return state.connections.values.filter { removed.contains($0.authority) }.map(\.channel)
        }
        channels.forEach(Self.close)
    }

    private static func close(_ channel: any Channel) {
        channel.eventLoop.execute { channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent()) }
        channel.eventLoop.scheduleTask(in: drainTime) { channel.close(promise: nil) }
    }
}
