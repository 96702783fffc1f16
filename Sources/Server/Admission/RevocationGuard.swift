import Enrolment
import Glibc
import NIOCore
import Synchronization
import TLS
import Telemetry

/// Tracks who holds each connection, and closes those whose name is revoked or whose CA is retired. One for all event loops.
public final class RevocationGuard: Sendable {
    private struct Connection {
        let holder: Holder
        /// Makes the holder a user, which no proxy that Quorate certified is.
        let hasCommonName: Bool
        let keys: TLSPeerKeys
        let channel: any Channel

        var user: RotationReport.User {
            RotationReport.User(
                holder: holder, key: Rotation.fingerprint(keys.own), authority: Rotation.fingerprint(keys.authority))
        }

        func relies(onRetiredBy rotation: Rotation) -> Bool { rotation.retired.contains(Rotation.fingerprint(keys.authority)) }

        func isConfirmed(in rotation: Rotation) -> Bool {
            rotation.members.contains(Rotation.fingerprint(keys.own))
                || (!hasCommonName && user.proxy.map(rotation.proxies.contains) == true)
        }
    }

    private struct State {
        var revocations: Revocations
        /// Bounded by the member's limit on connections.
        var connections: [ObjectIdentifier: Connection] = [:]
        /// For handshakes that began before the old CAs left the bundles.
        var finished: Rotation?
    }

    private static let rejections: LinePace = LinePace(every: .seconds(1))
    /// In steps of 10 ms.
    private static let drainSteps: Int = 200

    private let state: Mutex<State>
    private let log: Log

    public init(_ pki: PKIDirectory, _ log: Log) throws {
        state = Mutex(State(revocations: try pki.revocations()))
        self.log = log
    }

    public var revocations: Revocations { state.withLock { $0.revocations } }

    var users: [RotationReport.User] { Array(Set(state.withLock { Array($0.connections.values) }.lazy.map(\.user))) }

    func report(listsConnected: Bool) -> HolderReport {
        let connections: [Connection] = listsConnected ? state.withLock { Array($0.connections.values) } : []
        let holders: Set<Holder> = Set(connections.map(\.holder).filter { $0.kind != .member })
        let members: Set<RotationReport.User> = Set(connections.filter { $0.holder.kind == .member }.map(\.user))
        return HolderReport(revoked: Array(revocations.names), connected: Array(holders), members: Array(members))
    }

    public func enforce(_ revocations: Revocations) {
        let channels: [any Channel] = state.withLock { state in
            state.revocations = revocations
            return state.connections.values.filter { $0.holder.isRevoked(by: revocations) }.map(\.channel)
        }
        for channel in channels { channel.pipeline.fireUserInboundEventTriggered(Revoked()) }
    }

    /// Closes every connection that an old CA verified. Those of confirmed members and proxies are drained first, so that no
    /// request fails while they reconnect. Blocks for up to two seconds.
    func retire(_ rotation: Rotation) {
        let old: [Connection] = state.withLock { state in
            state.finished = rotation
            return state.connections.values.filter { $0.relies(onRetiredBy: rotation) }
        }
        for connection in old {
            let event: any Sendable = connection.isConfirmed(in: rotation) ? ChannelShouldQuiesceEvent() : Revoked()
            connection.channel.pipeline.fireUserInboundEventTriggered(event)
        }
        for _ in 0..<Self.drainSteps where old.contains(where: \.channel.isActive) { usleep(10_000) }
        for connection in old { connection.channel.pipeline.fireUserInboundEventTriggered(Revoked()) }
    }

    /// Belongs directly behind the TLS handler.
    /// - Parameter isPeerPort: names are not revoked there.
    public func makeHandler(isPeerPort: Bool) -> some ChannelInboundHandler { Handler(self, isPeerPort: isPeerPort) }

    private func admit(_ connection: Connection) -> Bool {
        let key = ObjectIdentifier(connection.channel)
        let isAdmitted: Bool = state.withLock { state in
            guard !connection.holder.isRevoked(by: state.revocations), state.finished.map(connection.relies) != true else {
                return false
            }
            state.connections[key] = connection
            return true
        }
        if isAdmitted {
            connection.channel.closeFuture.whenComplete { [self] _ in state.withLock { $0.connections[key] = nil } }
        } else {
            logRejection(connection.holder)
        }
        return isAdmitted
    }

    /// For the handshake on a client port, whose alert gives the client the reason. The handler covers a revocation during a handshake.
    public func rejects(_ identity: TLSPeerIdentity) -> Bool {
        let holder = Holder(presenting: identity, isPeerPort: false)
        guard holder.isRevoked(by: revocations) else { return false }
        logRejection(holder)
        return true
    }

    private func logRejection(_ holder: Holder) {
        guard Self.rejections.next() != nil else { return }
        log.warn("rejected a connection with a revoked certificate", ["name": .string(holder.name)])
    }

    private struct Revoked: Sendable {}

    private final class Handler: ChannelInboundHandler {
        typealias InboundIn = NIOAny

        private let owner: RevocationGuard
        private let isPeerPort: Bool
        /// Closing may take a while, and no request may pass meanwhile.
        private var isRevoked: Bool = false
        private var isInactive: Bool = false

        init(_ owner: RevocationGuard, isPeerPort: Bool) { (self.owner, self.isPeerPort) = (owner, isPeerPort) }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            if !isRevoked { context.fireChannelRead(data) }
        }

        func channelInactive(context: ChannelHandlerContext) {
            guard !isInactive else { return }
            isInactive = true
            context.fireChannelInactive()
        }

        func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
            var isRejected: Bool = event is Revoked
            if let established = event as? TLSEstablished, let identity = established.identity {
                let connection: Connection? = established.keys.map {
                    Connection(
                        holder: Holder(presenting: identity, isPeerPort: isPeerPort),
                        hasCommonName: !identity.commonName.isEmpty, keys: $0,
                        channel: context.channel)
                }
                isRejected = connection.map(owner.admit) != true
            }
            guard isRejected else { return context.fireUserInboundEventTriggered(event) }
            isRevoked = true
            context.flush()
            context.close(promise: nil)
            // NIO reports this a turn later, and a proposal that is written to a Raft stream meanwhile would be lost.
            if isPeerPort, event is Revoked { channelInactive(context: context) }
        }
    }
}

extension Holder {
    fileprivate init(presenting identity: TLSPeerIdentity, isPeerPort: Bool) {
        self =
            Holder(member: identity) ?? (isPeerPort ? nil : Holder(identity))
            ?? Holder(describing: identity, as: isPeerPort ? .member : .client)
    }

    fileprivate func isRevoked(by revocations: Revocations) -> Bool { kind != .member && revocations.names.contains(name) }
}
