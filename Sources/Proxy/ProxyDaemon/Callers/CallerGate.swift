import Daemon
import Host
import Polling

/// Decides which connections may use the proxy's certificate. Connections are known by number.
///
/// Callers that are not allowed pass while the cluster has authentication. Nobody is refused on old information: such a connection
/// waits until the accounts have been looked up, and a member has been asked.
struct CallerGate {
    enum Verdict: Equatable {
        /// Nothing is read from the connection yet.
        case waiting
        case allowed
        case leftToMembers
        /// - Parameter name: of the account, if it has one.
        case refused(name: String?)
        /// No member has said whether authentication is enabled.
        case undecided
    }

    enum Effect: Equatable {
        case decide(Int, SocketCaller, Verdict)
        /// Respond with ``lookedUp(_:now:)``.
        case lookUp(names: [String], ids: Set<UInt32>)
        /// Respond with ``answered(isEnabled:now:)``.
        case askMember
        /// Respond with ``wake(now:)``.
        case wake(after: Instant.Span)
    }

    private struct Connection {
        let caller: SocketCaller
        var name: String?
        var verdict: Verdict = .waiting
    }

    /// Work of which only one instance runs at a time. A connection waits for an instance that began after it had arrived.
    private struct Rounds {
        private(set) var current: Set<Int>?
        private var next: Set<Int>?

        func isAwaited(by number: Int) -> Bool { current?.contains(number) == true || next?.contains(number) == true }

        /// True if the work has to be started.
        mutating func request(for numbers: Set<Int>) -> Bool {
            guard current == nil else {
                if next?.formUnion(numbers) == nil { next = numbers }
                return false
            }
            current = numbers
            return true
        }

        mutating func forget(_ number: Int) {
            current?.remove(number)
            next?.remove(number)
        }

        /// Returns those that waited. The work has to be started again if ``current`` is set afterwards.
        mutating func finish() -> Set<Int> { exchange(&current, with: next.take()) ?? [] }
    }

    /// How long a lookup or a member's answer counts as current.
    private static let lifetime: Instant.Span = .seconds(1)

    private var allowed: AllowedCallers
    /// The certificate names a user, so authentication would keep nobody out.
    private let hasIdentity: Bool
    private var connections: [Int: Connection] = [:]
    private var isAuthenticationEnabled: Bool?
    private var confirmedUntil = Instant(nanoseconds: 0)
    private var nextLookup = Instant(nanoseconds: 0)
    /// A timer runs that keeps ``isAuthenticationEnabled`` current.
    private var isFollowing: Bool = false
    private var lookups = Rounds()
    private var questions = Rounds()
    private var effects: [Effect] = []

    init(_ allowed: AllowedCallers, hasIdentity: Bool) {
        self.allowed = allowed
        self.hasIdentity = hasIdentity
    }

    mutating func takeEffects() -> [Effect] { exchange(&effects, with: []) }

    /// Returns the first verdict. Later ones are effects.
    mutating func opened(_ number: Int, by caller: SocketCaller, now: Instant) -> Verdict {
        forgetIfOutdated(now)
        let connection = Connection(caller: caller)
        connections[number] = connection
        let passes: Bool = allowed.contains(caller) || isAuthenticationEnabled == true
        if caller.account != nil, !passes || now >= nextLookup && !allowed.names.isEmpty, lookups.request(for: [number]) {
            lookUp()
        }
        if !passes { ask(for: [number]) }
        let first: Verdict = verdict(number, connection)
        connections[number]?.verdict = first
        if first != .allowed { follow(now) }
        return first
    }

    mutating func closed(_ number: Int) {
        connections[number] = nil
        lookups.forget(number)
        questions.forget(number)
    }

    /// - Parameter lookup: of the new list's names.
    mutating func reloaded(_ fresh: AllowedCallers, _ lookup: AllowedCallers.Lookup, now: Instant) {
        let earlier: AllowedCallers = exchange(&allowed, with: fresh)
        allowed.keepIDs(of: earlier)
        allowed.update(lookup)
        forgetIfOutdated(now)
        updateVerdicts(of: connections.keys, now)
    }

    mutating func lookedUp(_ lookup: AllowedCallers.Lookup, now: Instant) {
        let earlier: AllowedCallers = allowed
        allowed.update(lookup)
        nextLookup = now + Self.lifetime
        let waiting: Set<Int> = lookups.finish()
        for number in waiting {
            let name: String? = connections[number]?.caller.account.flatMap { lookup.names[$0] }
            connections[number]?.name = name
        }
        if lookups.current != nil { lookUp() }
        updateVerdicts(of: allowed == earlier ? Array(waiting) : Array(connections.keys), now)
    }

    /// - Parameter isEnabled: nil if no member has answered. What was known then still counts, so that an outage closes no connection.
    mutating func answered(isEnabled: Bool?, now: Instant) {
        let earlier: Bool? = isAuthenticationEnabled
        if let isEnabled {
            confirmedUntil = max(isEnabled == earlier ? confirmedUntil : now, now + Self.lifetime)
            isAuthenticationEnabled = isEnabled
        }
        let waiting: Set<Int> = questions.finish()
        if questions.current != nil { effects.append(.askMember) }
        updateVerdicts(of: isAuthenticationEnabled == earlier ? Array(waiting) : Array(connections.keys), now)
    }

    /// A heartbeat may come from a member that lags, so one that differs only causes a question.
    mutating func heartbeatArrived(isEnabled: Bool, validFor span: Instant.Span, now: Instant) {
        guard !hasIdentity else { return }
        guard isAuthenticationEnabled != !isEnabled else { return ask(for: []) }
        confirmedUntil = max(confirmedUntil, now + span)
        if exchange(&isAuthenticationEnabled, with: isEnabled) == nil { updateVerdicts(of: connections.keys, now) }
    }

    mutating func wake(now: Instant) {
        isFollowing = false
        guard connections.values.contains(where: { $0.verdict != .allowed }) else { return }
        if now >= confirmedUntil, questions.current == nil { ask(for: []) }
        follow(now)
    }

    /// Authentication may have been disabled unnoticed while no timer ran.
    private mutating func forgetIfOutdated(_ now: Instant) {
        if !isFollowing, now >= confirmedUntil { isAuthenticationEnabled = nil }
    }

    private mutating func follow(_ now: Instant) {
        guard !hasIdentity, !exchange(&isFollowing, with: true) else { return }
        effects.append(.wake(after: now < confirmedUntil ? confirmedUntil - now : Self.lifetime))
    }

    private mutating func ask(for numbers: Set<Int>) {
        if !hasIdentity, questions.request(for: numbers) { effects.append(.askMember) }
    }

    private mutating func lookUp() {
        let callers: [UInt32] = (lookups.current ?? []).compactMap { connections[$0]?.caller.account }
        effects.append(.lookUp(names: allowed.names, ids: Set(callers).union(allowed.ids.values)))
    }

    private mutating func updateVerdicts(of numbers: some Sequence<Int>, _ now: Instant) {
        for number in numbers.sorted() {
            guard let connection = connections[number], case let new = verdict(number, connection), new != connection.verdict
            else { continue }
            connections[number]?.verdict = new
            effects.append(.decide(number, connection.caller, new))
            if new != .allowed { follow(now) }
        }
    }

    private func verdict(_ number: Int, _ connection: Connection) -> Verdict {
        if allowed.contains(connection.caller) { return .allowed }
        if isAuthenticationEnabled == true { return .leftToMembers }
        if connection.verdict == .waiting, lookups.isAwaited(by: number) || questions.isAwaited(by: number) { return .waiting }
        return hasIdentity || isAuthenticationEnabled == false ? .refused(name: connection.name) : .undecided
    }
}
