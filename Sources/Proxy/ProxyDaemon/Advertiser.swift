import Bytes
import Configuration
import EtcdAPI
import GRPC
import HTTP
import Host
import LinuxHost
import NIOCore
import Telemetry

/// Presents the proxy as the cluster's member list. With `--resolver-prefix` it registers the proxy under a lease, in the format of
/// etcd's gRPC resolver, and lists all proxies that are registered there. It runs on the health loop.
final class Advertiser: Sendable {
    private final class Confined {
        var lease: Int64?
        var timer: DelayedCall?
        var isStopped = false
        var hasComplained = false
        var listed: (at: Instant, list: EventLoopFuture<MemberListResponse>)?
    }

    private struct Failure: Error, CustomStringConvertible { let description: String }

    private static let timeout = Duration.seconds(2)
    /// One read of the registrations serves all requests within this time.
    private static let listLifetime = Instant.Span.seconds(1)

    private let url: String
    private let name = HostName.current
    /// With the namespace and the final slash; nil if the proxy does not register.
    private let prefix: [UInt8]?
    private let secondsToLive: Int64
    private let health: HealthShell
    private let log: Log
    private let confined: NIOLoopBoundBox<Confined?>

    /// nil if MemberList goes to the members.
    init?(_ configuration: ProxyConfiguration, _ health: HealthShell, _ log: Log) {
        let registration = configuration.registration
        guard !registration.advertisedURL.isEmpty else { return nil }
        url = registration.advertisedURL
        prefix = registration.prefix.isEmpty ? nil : configuration.namespace + registration.prefix + [UInt8(ascii: "/")]
        secondsToLive = registration.secondsToLive
        self.health = health
        self.log = log
        confined = .makeEmptyBox(eventLoop: health.eventLoop)
    }

    private var state: Confined {
        let state = confined.value ?? Confined()
        confined.value = state
        return state
    }

    // MARK: The member list

    func members() -> EventLoopFuture<MemberListResponse> {
        let alone = MemberListResponse(header: ResponseHeader(), members: [ClusterMember(name: name, clientURLs: [url])])
        guard let prefix else { return health.eventLoop.makeSucceededFuture(alone) }
        return health.eventLoop.flatSubmit { [self] in
            let now = SystemClock.now()
            if let listed = state.listed, now - listed.at < Self.listLifetime { return listed.list }
            let range = prefixRange(prefix)
            let list = call(.kvRange, RangeRequest(key: range.key, rangeEnd: range.end, serializable: true), RangeResponse.self)
                .map { found in
                    let members = found.kvs.compactMap { Self.member(registeredAs: $0.value) }
                    return members.isEmpty ? alone : MemberListResponse(header: found.header, members: members)
                }.recover { _ in alone }
            state.listed = (now, list)
            return list
        }
    }

    private static func member(registeredAs value: [UInt8]) -> ClusterMember? {
        guard let record = try? JSON(parsing: value), let address = record["Addr"]?.string else { return nil }
        let name = record["Metadata"]?.string.flatMap { try? JSON(parsing: $0) }?["name"]?.string
        // Clients skip a member without a name.
        return ClusterMember(name: name ?? address, clientURLs: [address])
    }

    // MARK: Registration

    func start() { if let prefix { health.eventLoop.execute { self.refresh(prefix + self.url.utf8) } } }

    /// Removes the registration, so that clients stop choosing the proxy before it drains.
    func stop() -> EventLoopFuture<Void> {
        health.eventLoop.flatSubmit { [self] in
            state.isStopped = true
            state.timer?.cancel()
            guard let lease = state.lease else { return health.eventLoop.makeSucceededVoidFuture() }
            return call(.leaseRevoke, LeaseRevokeRequest(id: lease), HeaderResponse.self).map { _ in }
        }
    }

    private func refresh(_ key: [UInt8]) {
        (state.lease.map { renew($0, key) } ?? register(key)).whenComplete { [self] result in
            guard !state.isStopped else { return }
            var wait = Duration.seconds(min(secondsToLive, 86_400)) / 3
            if case .failure(let error) = result {
                wait = min(wait, .seconds(1))
                if health.ownCalls != nil, !exchange(&state.hasComplained, with: true) {
                    log.warn("failed to register the proxy", ["error": .string("\(error)")])
                }
            }
            state.timer = DelayedCall(health.eventLoop, wait) { self.refresh(key) }
        }
    }

    private func register(_ key: [UInt8]) -> EventLoopFuture<Void> {
        call(.leaseGrant, LeaseGrantRequest(ttl: secondsToLive), LeaseGrantResponse.self).flatMap { [self] lease in
            state.lease = lease.id
            return put(key, lease.id)
        }
    }

    private func put(_ key: [UInt8], _ lease: Int64) -> EventLoopFuture<Void> {
        let metadata = String(decoding: JSON.object([JSON.Field("name", .string(name))]).bytes(), as: UTF8.self)
        let record = JSON.object([
            JSON.Field("Op", .integer(0)), JSON.Field("Addr", .string(url)), JSON.Field("Metadata", .string(metadata)),
        ])
        return call(.kvPut, PutRequest(key: key, value: record.bytes(), lease: lease), PutResponse.self).map { [self] _ in
            (state.hasComplained, state.listed) = (false, nil)
            log.info("registered the proxy", ["key": .string(String(decoding: key, as: UTF8.self))])
        }
    }

    /// Also restores a key that has been deleted, as by a client that empties its namespace.
    private func renew(_ lease: Int64, _ key: [UInt8]) -> EventLoopFuture<Void> {
        call(.leaseKeepAlive, LeaseKeepAliveRequest(id: lease), LeaseKeepAliveResponse.self).flatMap { [self] renewed in
            guard renewed.ttl > 0 else {
                state.lease = nil
                return register(key)
            }
            return call(.kvRange, RangeRequest(key: key, serializable: true), RangeResponse.self).flatMap { [self] found in
                found.kvs.isEmpty ? put(key, lease) : health.eventLoop.makeSucceededVoidFuture()
            }
        }
    }

    private func call<Response: Message>(_ procedure: Procedure, _ request: some Message, _: Response.Type) -> EventLoopFuture<
        Response
    > {
        guard let (calls, target) = health.ownCalls else {
            return health.eventLoop.makeFailedFuture(Failure(description: "no endpoint is serving"))
        }
        return calls.call(target, procedure, request.encoded(), timeout: Self.timeout, isUrgent: true).flatMapThrowing { reply in
            switch reply {
            case .message(let bytes): try Response(decoding: bytes)
            case .status(let status): throw Failure(description: status.message)
            case .failed(_, let detail): throw Failure(description: detail)
            }
        }
    }
}
