import Balancing
import Host

/// A client's simple token, and what is known of it at each member.
public final class SimpleToken {
    struct Record {
        let endpoint: EndpointID
        var presentedAt: Instant
        var refusals = 0
    }

    public let bytes: [UInt8]
    fileprivate var records: [Record] = []
    fileprivate(set) var usedAt: Instant?

    fileprivate init(_ bytes: [UInt8]) { self.bytes = bytes }

    var isRefusedAnywhere: Bool { records.contains { $0.refusals > 0 } }
    fileprivate var refusingEndpoints: [EndpointID] { records.filter { $0.refusals > 0 }.map(\.endpoint) }

    fileprivate func update(_ id: EndpointID, _ body: (inout Record) -> Void) {
        if let index = records.firstIndex(where: { $0.endpoint == id }) { body(&records[index]) }
    }
}

/// Keeps the simple tokens that one event loop's clients use valid at all members.
///
/// Each member expires a token that it has not seen for the TTL, and the proxy spreads a client's calls. So a call with a token also presents
/// it to the members that have not seen it lately. Nothing is sent without a call, so an unused token expires everywhere.
public final class TokenKeeper {
    /// Sends a request with the token that has no other effect. The completion is called once: with whether the member accepted the
    /// token, or with nil if that is not known.
    public typealias Presenter = (SimpleToken, EndpointID, @escaping (Bool?) -> Void) -> Void

    /// The proxy does not know the TTL. etcd checks it once a second.
    private static let interval = Instant.Span.seconds(1)
    /// An etcd follower refuses a token until it has applied the login. It logs every refusal.
    private static let backoff = Backoff(first: interval, longest: .seconds(300))
    /// Of each of two generations. A token that is dropped is presented to all members at its next use.
    private static let mostTokens = 8_192
    private static let mostTokenBytes = 64
    /// Beyond this a member is skipped until the token's next use.
    private static let mostInFlight = 1_024

    private let balancer: any Balancer
    private let present: Presenter
    private var recent: [[UInt8]: SimpleToken] = [:]
    private var older: [[UInt8]: SimpleToken] = [:]
    private var inFlight = 0

    public init(_ balancer: any Balancer, present: @escaping Presenter) {
        self.balancer = balancer
        self.present = present
    }

    /// nil unless the value of a `token` or `authorization` field is letters, a dot and a number. A JWT is valid at every member.
    public func token(_ field: some Collection<UInt8>) -> SimpleToken? {
        guard field.count <= Self.mostTokenBytes else { return nil }
        let bytes = Array(field.starts(with: "Bearer ".utf8) ? field.dropFirst(7) : field[...])
        if let known = recent[bytes] { return known }
        let digits = bytes.drop { (0x61...0x7a).contains($0 | 0x20) }
        guard digits.count > 1, digits.first == UInt8(ascii: "."), digits.dropFirst().allSatisfy({ (0x30...0x39).contains($0) })
        else {
            return nil
        }
        let token = older[bytes] ?? SimpleToken(bytes)
        if recent.count >= Self.mostTokens { older = exchange(&recent, with: [:]) }
        recent[bytes] = token
        return token
    }

    /// Avoids the members that have refused the token, unless no other is left.
    public func pick(_ kind: RequestKind, for token: SimpleToken?, excluding tried: [EndpointID]) -> EndpointID? {
        if let token, token.isRefusedAnywhere,
            let id = balancer.pick(kind, affinity: nil, excluding: tried + token.refusingEndpoints)
        {
            return id
        }
        return balancer.pick(kind, affinity: nil, excluding: tried)
    }

    /// A client's request with the token goes to this endpoint.
    public func use(_ token: SimpleToken, at id: EndpointID) {
        let (now, view) = (balancer.now, balancer.view)
        token.usedAt = now
        if token.records.count > view.endpoints.count {
            token.records.removeAll { record in !view.endpoints.contains { $0.id == record.endpoint } }
        }
        for endpoint in view.endpoints where endpoint.standing == .serving || endpoint.id == id {
            let record = token.records.first { $0.endpoint == endpoint.id }
            let refusals = record?.refusals ?? 0
            if endpoint.id != id || refusals > 0 {
                let isDue = record.map { now - $0.presentedAt >= Self.backoff.delay(refusals - 1) } ?? true
                guard isDue, inFlight < Self.mostInFlight else { continue }
                refresh(token, at: endpoint.id)
            }
            if record == nil { token.records.append(SimpleToken.Record(endpoint: endpoint.id, presentedAt: now)) }
            token.update(endpoint.id) { $0.presentedAt = now }
        }
    }

    private func refresh(_ token: SimpleToken, at id: EndpointID) {
        inFlight += 1
        present(token, id) { [self] isAccepted in
            inFlight -= 1
            if let isAccepted { token.update(id) { $0.refusals = isAccepted ? 0 : $0.refusals + 1 } }
        }
    }

    /// A member does not know the token, for example because it has restarted. True if another one may.
    public func refused(_ token: SimpleToken?, by id: EndpointID, _ kind: RequestKind, tried: [EndpointID]) -> Bool {
        guard let token else { return false }
        if !token.records.contains(where: { $0.endpoint == id }) {
            token.records.append(SimpleToken.Record(endpoint: id, presentedAt: balancer.now))
        }
        token.update(id) { $0.refusals = max(1, $0.refusals) }
        return balancer.hasAnother(than: tried + token.refusingEndpoints, kind)
    }
}
