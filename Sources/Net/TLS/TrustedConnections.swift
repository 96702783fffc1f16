import LinuxHost
import NIOCore
import Synchronization

/// The open connections of a context whose other side is verified. It closes those whose CA has left the bundle, or whose certificate
/// has entered the revocation list, and lets its owner close others. One for all event loops.
public final class TrustedConnections: Sendable {
    public struct Connection: Sendable {
        public let identity: TLSPeerIdentity
        public let keys: TLSPeerKeys
        let channel: any Channel

        public var isOpen: Bool { channel.isActive }

        /// No further request passes.
        public func cutOff() { channel.pipeline.fireUserInboundEventTriggered(TrustWithdrawn()) }

        /// Lets the requests of a client that has a new certificate finish while it reconnects.
        public func drain() {
            channel.pipeline.fireUserInboundEventTriggered(ChannelShouldQuiesceEvent())
            channel.eventLoop.scheduleTask(in: .seconds(2)) { if isOpen { cutOff() } }
        }
    }

    private struct State {
        /// Bounded by the limits on connections.
        var connections: [ObjectIdentifier: Connection] = [:]
        var isWatching: Bool = false
        var isChecking: Bool = false
        /// The files that all connections agree with; nil if that is not known.
        var checked: LibraryContext?
    }

    private static let interval: TimeAmount = .seconds(5)

    private let files: ReloadingContext
    private let log: @Sendable (TLSLogRecord) -> Void
    private let state: Mutex<State> = Mutex(State())

    init(_ files: ReloadingContext, log: @escaping @Sendable (TLSLogRecord) -> Void) { (self.files, self.log) = (files, log) }

    public var all: [Connection] { state.withLock { Array($0.connections.values) } }

    func add(_ connection: Connection, verifiedBy context: LibraryContext) {
        let key = ObjectIdentifier(connection.channel)
        let wasWatching: Bool = state.withLock { state in
            state.connections[key] = connection
            if state.checked !== context { state.checked = state.connections.count == 1 ? context : nil }
            return exchange(&state.isWatching, with: true)
        }
        connection.channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.connections[key] = nil } }
        if !wasWatching { watch(on: connection.channel.eventLoop) }
    }

    private func watch(on eventLoop: any EventLoop) {
        eventLoop.scheduleTask(in: Self.interval) { [self] in
            let (isWatching, isDue): (Bool, Bool) = state.withLock { state in
                state.isWatching = !state.connections.isEmpty
                return (state.isWatching, state.isWatching && !exchange(&state.isChecking, with: true))
            }
            if isWatching { watch(on: eventLoop) }
            guard isDue else { return }
            // The files may be on a disk that hangs.
            WorkerPool.lookups.submit { [self] isActive in
                if isActive { closeUntrusted() }
                state.withLock { $0.isChecking = false }
            }
        }
    }

    private func closeUntrusted() {
        guard let context = files.settled() else { return }
        let connections: [Connection] = state.withLock { state in
            exchange(&state.checked, with: context) === context ? [] : Array(state.connections.values)
        }
        guard !connections.isEmpty, let trusted = context.authorities?.keyHashes else { return }
        var count: Int = 0
        for connection in connections {
            let isRevoked: Bool = !context.revokedSerials.isDisjoint(with: connection.keys.serials)
            guard isRevoked || !trusted.contains(connection.keys.authority) else { continue }
            if isRevoked { connection.cutOff() } else { connection.drain() }
            count += 1
        }
        if count > 0 { log(.closingUntrusted(connections: count)) }
    }
}

/// Makes a ``TLSHandler`` end its connection.
struct TrustWithdrawn: Sendable {}
