import ClusterIdentity
import Enrolment
import Glibc
import Synchronization
import TLS
import Telemetry

/// Rejects the certificates whose name or key is revoked, or whose CA is retired, and closes their connections. One for all event loops.
public final class RevocationGuard: Sendable {
    private struct Connection {
        let holder: Holder
        let base: TrustedConnections.Connection

        var user: RotationReport.User {
            RotationReport.User(
                holder: holder, key: Rotation.fingerprint(base.keys.own), authority: Rotation.fingerprint(base.keys.authority))
        }

        /// A common name makes the holder a user, which no proxy that Quorate certified is.
        func isConfirmed(in rotation: Rotation) -> Bool {
            rotation.members.contains(user.key)
                || (base.identity.commonName.isEmpty && user.proxy.map(rotation.proxies.contains) == true)
        }
    }

    private struct State {
        var revocations: Revocations
        var revokedKeys: Set<String>
        /// For handshakes that began before the old CAs left the bundles.
        var retired: Set<String> = []
        /// The keys of the proxies on the members' hosts, by name.
        var proxyKeys: [String: Set<String>] = [:]

        func rejects(_ holder: Holder, _ keys: TLSPeerKeys) -> Bool {
            holder.kind != .member && revocations.names.contains(holder.name)
                || revokedKeys.contains(Rotation.fingerprint(keys.own)) || retired.contains(Rotation.fingerprint(keys.authority))
        }
    }

    private static let rejections: LinePace = LinePace(every: .seconds(1))
    /// In steps of 10 ms.
    private static let drainSteps: Int = 200
    private static let mostProxiesPerHost: Int = 8

    private let state: Mutex<State>
    private let clients: TrustedConnections?
    private let peers: TrustedConnections?
    private let log: Log

    public init(_ pki: PKIDirectory, clients: TrustedConnections?, peers: TrustedConnections?, _ log: Log) throws {
        state = Mutex(
            State(
                revocations: try pki.revocations(),
                revokedKeys: pki.record { _ in }.hostKeys.revoked.subtracting([pki.memberKeyFingerprint])))
        (self.clients, self.peers, self.log) = (clients, peers, log)
    }

    private var connections: [Connection] {
        [(clients, false), (peers, true)].flatMap { port, isPeerPort in
            (port?.all ?? []).map { Connection(holder: Holder(presenting: $0.identity, isPeerPort: isPeerPort), base: $0) }
        }
    }

    public var revocations: Revocations { state.withLock { $0.revocations } }

    var users: [RotationReport.User] { Array(Set(connections.lazy.map(\.user))) }

    func report(listsConnected: Bool) -> HolderReport {
        let connections: [Connection] = listsConnected ? connections : []
        let holders: Set<Holder> = Set(connections.map(\.holder).filter { $0.kind != .member })
        let members: Set<RotationReport.User> = Set(connections.filter { $0.holder.kind == .member }.map(\.user))
        var report = HolderReport(revoked: Array(revocations.names), connected: Array(holders), members: Array(members))
        report.revokedKeys = state.withLock { Array($0.revokedKeys) }
        return report
    }

    // MARK: Changes

    public func enforce(_ revocations: Revocations) {
        for each in change({ $0.revocations = revocations }) { each.base.cutOff() }
    }

    public func enforce(keys: Set<String>) { for each in change({ $0.revokedKeys = keys }) { each.base.cutOff() } }

    /// Closes every connection that an old CA verified. Those of confirmed members and proxies are drained first, so that no
    /// request fails while they reconnect. Blocks for up to two seconds.
    func retire(_ rotation: Rotation) {
        let old: [Connection] = change { $0.retired = Set(rotation.retired) }
        for each in old { if each.isConfirmed(in: rotation) { each.base.drain() } else { each.base.cutOff() } }
        for _ in 0..<Self.drainSteps where old.contains(where: \.base.isOpen) { usleep(10_000) }
        for each in old { each.base.cutOff() }
    }

    /// Returns the connections that are rejected afterwards.
    private func change(_ body: (inout State) -> Void) -> [Connection] {
        let changed: State = state.withLock { state in
            body(&state)
            return state
        }
        return connections.filter { changed.rejects($0.holder, $0.base.keys) }
    }

    // MARK: Handshakes

    /// The peer port admits a revoked key, only so that its member learns of its removal: see ``PeerPortGuard``.
    public func rejects(_ identity: TLSPeerIdentity, _ keys: TLSPeerKeys, isPeerPort: Bool) -> Bool {
        let holder = Holder(presenting: identity, isPeerPort: isPeerPort)
        let isRejected: Bool = state.withLock { state in
            if isPeerPort { return state.retired.contains(Rotation.fingerprint(keys.authority)) }
            if holder.kind == .proxy, state.proxyKeys[holder.name]?.count ?? .max < Self.mostProxiesPerHost {
                state.proxyKeys[holder.name]?.insert(Rotation.fingerprint(keys.own))
            }
            return state.rejects(holder, keys)
        }
        if isRejected, Self.rejections.next() != nil {
            log.warn("rejected a connection with a revoked certificate", ["name": .string(holder.name)])
        }
        return isRejected
    }

    public func isRevoked(key hash: [UInt8]) -> Bool { state.withLock { $0.revokedKeys.contains(Rotation.fingerprint(hash)) } }

    // MARK: Proxies on the members' hosts

    /// The keys with which proxies of these names have connected.
    public func proxyKeys(of names: Set<String>) -> [String: Set<String>] {
        let added: Set<String> = state.withLock { state in
            let added: Set<String> = names.subtracting(state.proxyKeys.keys)
            state.proxyKeys = Dictionary(uniqueKeysWithValues: names.map { ($0, state.proxyKeys[$0] ?? []) })
            return added
        }
        let earlier: [Connection] = added.isEmpty ? [] : connections.filter { $0.holder.kind == .proxy }
        return state.withLock { state in
            for each in earlier where added.contains(each.holder.name) {
                state.proxyKeys[each.holder.name]?.insert(each.user.key)
            }
            return state.proxyKeys
        }
    }

    public func keys(ofConnectedProxy name: String) -> Set<String> {
        Set(connections.filter { $0.holder.kind == .proxy && $0.holder.name == name }.map(\.user.key))
    }
}

extension Holder {
    fileprivate init(presenting identity: TLSPeerIdentity, isPeerPort: Bool) {
        self =
            Holder(member: identity) ?? (isPeerPort ? nil : Holder(identity))
            ?? Holder(describing: identity, as: isPeerPort ? .member : .client)
    }
}
