import Bytes
import EtcdAPI
import Host

/// Serves the requests for `/v2/keys` of one event loop.
public final class V2Service {
    /// The parts of an HTTP request that matter.
    public struct Request {
        let method: String
        let path: String
        let query: String
        let body: [UInt8]
        let field: (String) -> String?

        /// - Parameter field: the value of a header field, by its name in lower case.
        public init(method: String, path: String, query: String, body: [UInt8], field: @escaping (String) -> String?) {
            (self.method, self.path, self.query, self.body, self.field) = (method, path, query, body, field)
        }
    }

    static let keysPath: String = "/v2/keys"
    /// A lost quorum takes a few seconds to be noticed.
    private static let leaderPatience: Instant.Span = .seconds(2)

    private let layout: V2Layout
    private let isReadOnly: Bool
    private let logins: V2Logins
    /// Writes that depend on a node's state would make each other start again, so those of one path take turns.
    private let writes: V2Turns
    private let cleanUps: V2Turns
    private let history: V2SharedLookups = V2SharedLookups()
    private let hints: V2Hints = V2Hints()
    /// A write's turn may take longer to come than its timeout. That is no failure while other writes succeed.
    private var lastWritten: Instant?

    /// - Parameters:
    ///   - proxyHasIdentity: the proxy's certificate names a user.
    ///   - schedule: runs its argument soon, but not from within the call.
    public init(layout: V2Layout, isReadOnly: Bool, proxyHasIdentity: Bool, schedule: @escaping (@escaping () -> Void) -> Void) {
        (self.layout, self.isReadOnly) = (layout, isReadOnly)
        logins = V2Logins(turns: V2Turns(schedule: schedule), proxyHasIdentity: proxyHasIdentity)
        (writes, cleanUps) = (V2Turns(schedule: schedule), V2Turns(schedule: schedule))
    }

    public static func servesKeys(at path: String) -> Bool { path == keysPath || path.hasPrefix(keysPath + "/") }

    /// - Parameter http: a request for which ``servesKeys(at:)`` is true.
    public func respond(to http: Request, _ transport: any V2Transport) {
        guard let method = V2KeysRequest.Method(rawValue: http.method) else {
            return transport.respond(.methodNotAllowed("HEAD,GET,PUT,POST,DELETE"))
        }
        let request: V2KeysRequest
        do throws(V2Error) { request = try Self.parse(http, method) } catch { return transport.respond(error.response) }
        // The response of etcd's read-only proxy.
        guard request.isRead || !isReadOnly else { return transport.respond(V2Response(501)) }
        let session: V2Session = V2Session(layout, transport, logins, V2Credentials(authorization: http.field("authorization")))
        if request.waits {
            V2Wait(request, session, transport, history, hints).open()
        } else if request.isRead {
            read(request, session, transport, isWanted: session.startTimeout())
        } else {
            write(request, session, transport)
        }
    }

    private static func parse(_ http: Request, _ method: V2KeysRequest.Method) throws(V2Error) -> V2KeysRequest {
        let path: V2Path = V2Path(
            cleaning: try V2Form.unescape(Array(http.path.utf8).dropFirst(keysPath.count), plusIsSpace: false))
        let type: Substring? = http.field("content-type")?.split { $0 == ";" || $0 == " " }.first
        var form: V2Form = V2Form()
        if method == .put || method == .post, type?.lowercased() == "application/x-www-form-urlencoded" {
            try form.add(http.body)
        }
        try form.add(Array(http.query.utf8))
        let names: [String] = path.names.map { ByteText($0).description }
        if names.starts(with: ["_etcd", "registry"]) || names.first == "discovery" && names.suffix(2) == ["_config", "size"] {
            throw V2Error(
                .invalidField,
                "v2 discovery is not supported: bootstrap with --initial-cluster, --discovery-srv or --discovery-endpoints")
        }
        return try V2KeysRequest(method, path, form)
    }

    /// As in etcd, a read without `quorum` does not depend on a leader. While there is one, it sees the writes of all proxies.
    private func read(
        _ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport, isWanted: @escaping () -> Bool
    ) {
        var (isSettled, isLocal): (Bool, Bool) = (false, false)
        func fail(_ error: V3Error) {
            if error.is(.compacted) || error.is(.futureRevision), isWanted() {
                return read(request, session, transport, isWanted: isWanted)
            }
            transport.respond(V2Error(error).response)
        }
        func lookUp(isSerializable: Bool) {
            guard !isSettled, !isLocal else { return }
            isLocal = isSerializable
            session.lookUp(request.path, isSerializable: isSerializable) { error in
                if error.isTemporary, !isSerializable, !request.needsQuorum { return lookUp(isSerializable: true) }
                if !exchange(&isSettled, with: true) { fail(error) }
            } _: { [self] lookup in
                if !exchange(&isSettled, with: true) { list(lookup, request, session, transport, isSerializable, else: fail) }
            }
        }
        guard !request.needsQuorum else { return lookUp(isSerializable: false) }
        transport.after(Self.leaderPatience) { lookUp(isSerializable: true) }
        lookUp(isSerializable: !transport.hasLeader)
    }

    private func list(
        _ lookup: V2Lookup, _ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport, _ isSerializable: Bool,
        else fail: @escaping V2Session.Failure
    ) {
        guard var node = lookup.node else {
            transport.respond(lookup.absence.response)
            return cleanUp(lookup.expired.map { [$0] } ?? [], in: request.path, session)
        }
        guard node.isDirectory else { return respond(withFile: node, lookup, session, transport, isSerializable) }
        let extent: V2Listing.Extent = request.isRecursive ? .descendants : .children
        V2Listing(session, lookup, extent, isSerializable: isSerializable).read(else: fail) { [self] children, expired in
            node.children = children
            transport.respond(V2Event(.get, node), lookup.header)
            cleanUp(expired, in: request.path, session)
        }
    }

    /// Only the lease has the TTL of a file without attributes, and only a leader has the lease's.
    private func respond(
        withFile node: V2Node, _ lookup: V2Lookup, _ session: V2Session, _ transport: any V2Transport, _ isSerializable: Bool
    ) {
        var node: V2Node = node
        let send: () -> Void = { transport.respond(V2Event(.get, node), lookup.header) }
        guard node.expiration == nil, let lease = lookup.target[.value]?.lease, lease != 0, !isSerializable else { return send() }
        session.call(.leaseTimeToLive, LeaseTimeToLiveRequest(id: lease), else: { _ in send() }) {
            (left: LeaseTimeToLiveResponse) in
            // Members round down.
            if (0...Int64(V2KeysRequest.maximumTTL)).contains(left.ttl) {
                node.expiration = transport.wallTime + max(0, min(left.ttl + 1, left.grantedTTL)) * 1_000
            }
            send()
        }
    }

    private func write(_ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport) {
        let arrival: Instant = transport.now
        let start: () -> Void = { [self] in write(request, session, transport, from: max(arrival, lastWritten ?? arrival)) }
        if request.overwrites { start() } else { writes.enter(request.path.bytes, start) }
    }

    private func write(_ request: V2KeysRequest, _ session: V2Session, _ transport: any V2Transport, from start: Instant) {
        V2Write(request, session, hints, from: start) { [self] outcome in
            if !request.overwrites { writes.leave(request.path.bytes) }
            switch outcome {
            case .failure(let error): transport.respond(error.response)
            case .success(let (event, header)):
                lastWritten = transport.now
                transport.respond(event, header, omitsNodes: request.omitsNodes && request.method != .delete)
                if let node = event.node, node.isDirectory, node.expiration != nil, event.previous == nil {
                    cleanUp(beside: node.path, session)
                }
            }
        }.start()
    }

    // MARK: Expired directories

    private func cleanUp(_ expired: [ExpiredDirectory], in path: V2Path, _ session: V2Session) {
        guard !expired.isEmpty, !isReadOnly, !cleanUps.isTaken(path.bytes) else { return }
        cleanUps.enter(path.bytes) { [self] in session.delete(expired[...]) { [self] in cleanUps.leave(path.bytes) } }
    }

    /// Applications that create a directory with a TTL for each job may never read an old one again.
    private func cleanUp(beside created: V2Path, _ session: V2Session) {
        let name: [UInt8] = created.parent.bytes
        guard !cleanUps.isTaken(name) else { return }
        let done: () -> Void = { [self] in cleanUps.leave(name) }
        cleanUps.enter(name) {
            session.lookUp(created.parent, needsValue: false, else: { _ in done() }) { lookup in
                V2Listing(session, lookup, .names).read(else: { _ in done() }) { session.delete($1[...], then: done) }
            }
        }
    }
}

extension V2Transport {
    fileprivate func respond(_ event: V2Event, _ header: ResponseHeader, omitsNodes: Bool = false) {
        var response: V2Response = V2Response(event.status, header)
        response.body = (omitsNodes ? V2Event(event.action, nil) : event).line(at: wallTime)
        respond(response)
    }
}
