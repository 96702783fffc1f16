import Bytes
import Configuration
import EtcdAPI
import Host

/// Who answers for a call: its user, or else the name in its certificate, or else its host.
public struct Tenant: Sendable {
    /// With Go's escapes.
    public let name: String
    /// The default limits do not apply to it.
    let isAdministrator: Bool

    public init(_ name: String, isAdministrator: Bool) { (self.name, self.isAdministrator) = (name, isAdministrator) }
}

/// What one request asks of its tenant's limits.
public struct Demand: Sendable {
    /// What the request holds while it waits.
    public var size: Int
    public var writtenBytes: Int = 0
    /// Of the lease that it grants, if any.
    public var leaseTTL: Int?

    public init(size: Int) { self.size = size }
}

/// Decides whether a tenant's request proceeds, waits or is refused, and counts its watchers.
///
/// Each rate is a token bucket that holds one second's worth, in the form of the time at which it is full again. A request that is
/// larger than the bucket passes when that is full, and leaves a debt.
public struct TenantLedger: Sendable {
    public enum Decision: Equatable, Sendable {
        case proceed
        /// Must be followed by ``TenantLedger/endWait(of:holding:)``, with the request's size.
        case wait(Instant.Span)
        /// A refusal with a delay must be followed by it too, with a size of 0. The delay slows a client that repeats at once.
        case refuse(LimitUse, after: Instant.Span?)
    }

    private typealias Kind = TenantLimits.Kind

    private struct Rate {
        var fullAt: Instant = Instant(nanoseconds: 0)
        /// Admitted in the present period, and in the one before.
        var current: Double = 0
        var previous: Double = 0
    }

    private struct Account {
        var isAdministrator: Bool
        var rates: [Rate] = [Rate](repeating: Rate(), count: TenantLedger.rates.count)
        /// When the rate has made up for its padded deletes alone. A large put must not keep the tenant from deleting.
        var paddingPaidAt = Instant(nanoseconds: 0)
        var periodStart: Instant
        var watchers: Int = 0
        var waitingRequests: Int = 0
        var waitingBytes: Int = 0
        var longestTTL: Int = 0
        var lastSeen: Instant

        mutating func advance(to now: Instant) {
            let periods: Int64 = (now - periodStart).nanoseconds / TenantLedger.period.nanoseconds
            guard periods > 0 else { return }
            for position in rates.indices {
                (rates[position].previous, rates[position].current) = (periods == 1 ? rates[position].current : 0, 0)
            }
            periodStart = periodStart + Instant.Span(nanoseconds: periods * TenantLedger.period.nanoseconds)
        }
    }

    private static let rates: [Kind] = [.requests, .writtenBytes, .leases]
    private static let longestWait: Instant.Span = .seconds(1)
    /// Rates are reported as averages over this time.
    private static let period: Instant.Span = .seconds(5)
    /// A large clean-up must not stop a tenant's writes for hours.
    private static let longestDeleteDebt: Instant.Span = .seconds(60)
    private static let idleTime: Instant.Span = .seconds(60)
    /// For each tenant, so that its waiting requests cannot fill a connection that it shares.
    private static let mostWaitingRequests: Int = 1_024
    private static let mostWaitingBytes: Int = 2 << 20
    /// Further tenants share one account.
    private static let capacity: Int = 100_000
    /// Of those that have only the default limits, the ones nearest to a limit are reported.
    private static let mostReported: Int = 100

    private var defaults: TenantLimits.Values = [:]
    private var users: [String: TenantLimits.Values] = [:]
    private var accounts: [String: Account] = [:]

    public init() {}

    /// Debts are forgiven if the limits change, so that a higher rate takes effect at once.
    public mutating func configure(_ limits: TenantLimits) {
        let named: [String: TenantLimits.Values] = limits.users.reduce(into: [:]) {
            $0[KeyText.name(ByteText($1.key))] = $1.value
        }
        guard (defaults, users) != (limits.defaults, named) else { return }
        (defaults, users) = (limits.defaults, named)
        for index in accounts.indices {
            accounts.values[index].paddingPaidAt = Instant(nanoseconds: 0)
            for position in Self.rates.indices { accounts.values[index].rates[position].fullAt = Instant(nanoseconds: 0) }
        }
    }

    private func limit(_ kind: Kind, of tenant: Tenant) -> Int? {
        let value: Int? = users[tenant.name]?[kind] ?? (tenant.isAdministrator ? nil : defaults[kind])
        return value == TenantLimits.unlimited ? nil : value
    }

    /// Returns the tenant under whose name it is counted, for the other methods.
    public mutating func open(_ wanted: Tenant, now: Instant) -> Tenant {
        let fits: Bool = accounts.count < Self.capacity || accounts[wanted.name] != nil || users[wanted.name] != nil
        let tenant: Tenant = fits || wanted.isAdministrator ? wanted : Tenant("(others)", isAdministrator: false)
        var account: Account =
            accounts.removeValue(forKey: tenant.name)
            ?? Account(isAdministrator: tenant.isAdministrator, periodStart: now, lastSeen: now)
        (account.isAdministrator, account.lastSeen) = (tenant.isAdministrator, now)
        account.advance(to: now)
        accounts[tenant.name] = account
        return tenant
    }

    // MARK: Requests

    public mutating func admit(_ demand: Demand, from tenant: Tenant, now: Instant) -> Decision {
        guard var account = accounts.removeValue(forKey: tenant.name) else { return .proceed }
        defer { accounts[tenant.name] = account }
        var (rates, wait): ([Rate], Instant.Span) = (account.rates, .seconds(0))
        var slowest: LimitUse?
        for (position, amount) in [1, demand.writtenBytes, demand.leaseTTL == nil ? 0 : 1].enumerated() where amount > 0 {
            rates[position].current += Double(amount)
            guard let limit = limit(Self.rates[position], of: tenant) else { continue }
            let seconds: Double = min(Double(amount) / Double(limit), 86_400)
            let start: Instant = max(rates[position].fullAt, now)
            rates[position].fullAt = start + Instant.Span(nanoseconds: Int64(seconds * 1e9))
            let delay: Instant.Span = start + Instant.Span(nanoseconds: Int64((min(seconds, 1) - 1) * 1e9)) - now
            guard delay > wait else { continue }
            (wait, slowest) = (delay, LimitUse(subject: tenant.name, kind: Self.rates[position], limit: limit, used: nil))
        }
        let hasPlace: Bool = account.waitingRequests < Self.mostWaitingRequests
        let hasMemory: Bool = account.waitingBytes == 0 || account.waitingBytes + demand.size <= Self.mostWaitingBytes
        if let slowest, wait > Self.longestWait || !hasPlace || !hasMemory {
            if hasPlace { account.waitingRequests += 1 }
            return .refuse(slowest, after: hasPlace ? Self.longestWait : nil)
        }
        if let ttl = demand.leaseTTL, let limit = limit(.leaseTTL, of: tenant), ttl > limit {
            // It counts as a request, or nothing would limit the refused ones.
            account.rates[0] = rates[0]
            return .refuse(LimitUse(subject: tenant.name, kind: .leaseTTL, limit: limit, used: nil), after: nil)
        }
        (account.rates, account.longestTTL) = (rates, max(account.longestTTL, demand.leaseTTL ?? 0))
        guard slowest != nil else { return .proceed }
        account.waitingRequests += 1
        account.waitingBytes += demand.size
        return .wait(wait)
    }

    public func limitsWrites(of tenant: Tenant) -> Bool { limit(.writtenBytes, of: tenant) != nil }

    /// For a request that could not be refused. Later writes make up for it.
    public mutating func charge(writtenBytes: Int, to tenant: Tenant, now: Instant) {
        guard let limit = limit(.writtenBytes, of: tenant), let position = Self.rates.firstIndex(of: .writtenBytes),
            var rate = accounts[tenant.name]?.rates[position]
        else { return }
        let debt: Instant.Span = Self.time(toWrite: writtenBytes, at: limit)
        rate.current += Double(writtenBytes)
        rate.fullAt = max(rate.fullAt, min(max(rate.fullAt, now) + debt, now + Self.longestDeleteDebt))
        accounts[tenant.name]?.rates[position] = rate
    }

    /// Whether a delete that is far larger than its keys may still pass the limit. Otherwise each tiny key would buy a large entry.
    public mutating func admit(padding: Int, from tenant: Tenant, now: Instant) -> Bool {
        guard let limit = limit(.writtenBytes, of: tenant), let paidAt = accounts[tenant.name]?.paddingPaidAt else { return true }
        guard paidAt < now + Self.longestDeleteDebt else { return false }
        accounts[tenant.name]?.paddingPaidAt = max(paidAt, now) + Self.time(toWrite: padding, at: limit)
        return true
    }

    private static func time(toWrite bytes: Int, at limit: Int) -> Instant.Span {
        Instant.Span(nanoseconds: Int64(min(Double(bytes) / Double(limit), 86_400) * 1e9))
    }

    public mutating func endWait(of tenant: Tenant, holding size: Int) {
        accounts[tenant.name]?.waitingRequests -= 1
        accounts[tenant.name]?.waitingBytes -= size
    }

    // MARK: Watchers

    /// Counts one more, or returns the limit that forbids it.
    public mutating func addWatcher(of tenant: Tenant) -> LimitUse? {
        if let limit = limit(.watchers, of: tenant), accounts[tenant.name]?.watchers ?? 0 >= limit {
            return LimitUse(subject: tenant.name, kind: .watchers, limit: limit, used: nil)
        }
        accounts[tenant.name]?.watchers += 1
        return nil
    }

    public mutating func removeWatchers(_ count: Int, of tenant: Tenant) { accounts[tenant.name]?.watchers -= count }

    // MARK: Reports

    public mutating func forgetIdle(now: Instant) {
        accounts = accounts.filter { _, account in
            account.watchers > 0 || account.waitingRequests > 0 || now - account.lastSeen < Self.idleTime
                || account.rates.contains { $0.fullAt > now }
        }
    }

    public func uses(now: Instant) -> [LimitUse] {
        func share(_ uses: [LimitUse]) -> Double { uses.map { ($0.used ?? 0) / Double($0.limit) }.max() ?? 0 }
        let unnamed: [String] = defaults.isEmpty ? [] : accounts.keys.filter { users[$0] == nil }.sorted()
        let nearest: [(uses: [LimitUse], share: Double)] = unnamed.map { uses(of: $0, now: now) }.map { ($0, share($0)) }
        return users.keys.sorted().flatMap { uses(of: $0, now: now) }
            + nearest.sorted { $0.share > $1.share }.prefix(Self.mostReported).flatMap(\.uses)
    }

    private func uses(of name: String, now: Instant) -> [LimitUse] {
        var account: Account = accounts[name] ?? Account(isAdministrator: false, periodStart: now, lastSeen: now)
        account.advance(to: now)
        let elapsed: Double = (now - account.periodStart).seconds / Self.period.seconds
        return Kind.ofUsers.compactMap { kind in
            guard let limit = limit(kind, of: Tenant(name, isAdministrator: account.isAdministrator)) else { return nil }
            let rate: Double? = Self.rates.firstIndex(of: kind).map {
                (account.rates[$0].current + account.rates[$0].previous * (1 - elapsed)) / Self.period.seconds
            }
            let used: Double = rate ?? Double(kind == .watchers ? account.watchers : account.longestTTL)
            return LimitUse(subject: name, kind: kind, limit: limit, used: used)
        }
    }
}
