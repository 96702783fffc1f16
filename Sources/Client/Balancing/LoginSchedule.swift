import Host

/// Decides when the proxy's own user logs in again.
///
/// A member forgets its simple tokens when it restarts, and a change of users or roles ends all signed tokens. Either happens to a whole fleet
/// at once, and each login costs a member a password hash. So every proxy waits for a random time.
///
/// An etcd follower also refuses a token until it has applied the login. A refusal of a new token therefore schedules nothing.
public struct LoginSchedule<Endpoint: Hashable> {
    /// The longest wait while some member accepts the token, and while none does.
    private let spread: (partly: Instant.Span, wholly: Instant.Span)
    private var random: SeededRandom
    private var accepting: Set<Endpoint> = []
    private var refusing: Set<Endpoint> = []
    /// Endpoints whose last refusal came while the token was new.
    private var lagging: Set<Endpoint> = []
    /// The token counts as new until then.
    private var newUntil: Instant = Instant(nanoseconds: 0)
    /// This proxy's place in the spread, from 0 to 1; nil without a token.
    private var place: Double?
    private var due: Instant?

    /// - Parameter refreshInterval: of the member list, which cannot be read while no member accepts the token.
    public init(refreshInterval: Instant.Span, seed: UInt64) {
        let unit = refreshInterval.nanoseconds > 0 ? min(refreshInterval, .seconds(30)) : .seconds(30)
        spread = (Instant.Span(nanoseconds: 20 * unit.nanoseconds), Instant.Span(nanoseconds: 4 * unit.nanoseconds))
        random = SeededRandom(seed: seed)
    }

    /// The proxy has a new token, or has dropped the old one.
    public mutating func tokenChanged(hasToken: Bool, now: Instant) {
        (accepting, refusing, lagging, due) = ([], [], [], nil)
        newUntil = now + .seconds(10)
        place = hasToken ? Double.random(in: 0..<1, using: &random) : nil
    }

    public mutating func accepted(by endpoint: Endpoint) {
        accepting.insert(endpoint)
        refusing.remove(endpoint)
        lagging.remove(endpoint)
    }

    public mutating func refused(by endpoint: Endpoint, now: Instant) {
        accepting.remove(endpoint)
        guard let place else { return }
        guard now >= newUntil else {
            lagging.insert(endpoint)
            return
        }
        lagging.remove(endpoint)
        refusing.insert(endpoint)
        let longest = accepting.isEmpty ? spread.wholly : spread.partly
        let time = now + Instant.Span(nanoseconds: Int64(Double(longest.nanoseconds) * place))
        due = min(due ?? time, time)
    }

    /// The endpoint is gone, or does not respond.
    public mutating func lost(_ endpoint: Endpoint, now: Instant) {
        accepting.remove(endpoint)
        refusing.remove(endpoint)
        lagging.remove(endpoint)
        if let other = refusing.first { refused(by: other, now: now) }
    }

    public func isAccepted(by endpoint: Endpoint) -> Bool { accepting.contains(endpoint) }

    /// The endpoint has refused the token, and it is too early for another.
    public func isWaiting(for endpoint: Endpoint, now: Instant) -> Bool { refusing.contains(endpoint) && now < due ?? now }

    /// The endpoint's refusal does not call for a login yet. Unless ``isWaiting(for:now:)``, the next call tries the same token again.
    public func postponesLogin(at endpoint: Endpoint, now: Instant) -> Bool {
        lagging.contains(endpoint) || isWaiting(for: endpoint, now: now)
    }
}
