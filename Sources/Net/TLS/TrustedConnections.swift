import NIOCore
import Synchronization

/// Closes a context's connections once the CA that verified them has left its bundle. One for all event loops.
final class TrustedConnections: Sendable {
    private struct State {
        /// Bounded by the limits on connections.
        var connections: [ObjectIdentifier: (authority: [UInt8], channel: any Channel)] = [:]
        var isWatching: Bool = false
        /// Of the bundle when all connections were last checked against it.
        var checked: [FileFingerprint] = []
    }

    private static let interval: TimeAmount = .seconds(5)
    /// Lets the requests of a client that has a new certificate finish while it reconnects.
    private static let drainTime: TimeAmount = .seconds(2)

    private let bundleFile: String
    private let log: @Sendable (TLSLogRecord) -> Void
    private let state: Mutex<State> = Mutex(State())

    /// nil for the system's CAs.
    init?(bundleFile: String, log: @escaping @Sendable (TLSLogRecord) -> Void) {
        guard !bundleFile.isEmpty else { return nil }
        self.bundleFile = bundleFile
        self.log = log
    }

    func add(_ channel: any Channel, authority: [UInt8]) {
        let key: ObjectIdentifier = ObjectIdentifier(channel)
        let wasWatching: Bool = state.withLock { state in
            state.connections[key] = (authority, channel)
            // The handshake may have begun before the bundle changed.
            state.checked = []
            return exchange(&state.isWatching, with: true)
        }
        channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.connections[key] = nil } }
        if !wasWatching { watch(on: channel.eventLoop) }
    }

    private func watch(on eventLoop: any EventLoop) {
        eventLoop.scheduleTask(in: Self.interval) { [self] in
            closeUntrusted()
            let isWatching: Bool = state.withLock { state in
                state.isWatching = !state.connections.isEmpty
                return state.isWatching
            }
            if isWatching { watch(on: eventLoop) }
        }
    }

    /// A bundle that cannot be read changes nothing.
    private func closeUntrusted() {
        let found: [FileFingerprint] = FileFingerprint.all([bundleFile])
        // Connections that are added while the file is read may have a newer CA.
        let connections: [(authority: [UInt8], channel: any Channel)] = state.withLock { state in
            guard state.checked != found else { return [] }
            state.checked = FileFingerprint.haveSettled(found) ? found : []
            return Array(state.connections.values)
        }
        guard !connections.isEmpty, let bundle = try? CertificateDetails.all(inFile: bundleFile), !bundle.isEmpty else { return }
        let trusted: Set<[UInt8]> = Set(bundle.map(\.publicKeyHash))
        let channels: [any Channel] = connections.filter { !trusted.contains($0.authority) }.map(\.channel)
        guard !channels.isEmpty else { return }
        log(.closingUntrusted(connections: channels.count, bundleFile: bundleFile))
        for channel in channels {
            channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            channel.eventLoop.scheduleTask(in: Self.drainTime) { channel.close(promise: nil) }
        }
    }
}

extension TLSHandler.Side {
    var connections: TrustedConnections? {
        switch self {
        case .server(let context, _): context.connections
        case .client(let context, _): context.connections
        }
    }
}
