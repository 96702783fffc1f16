import Configuration
import Host
import LinuxHost
import Synchronization
import Telemetry

/// A member's limits, with their metrics and log lines. One for all event loops.
public final class LimitEnforcer: Sendable {
    public let quotas: PrefixQuotas = PrefixQuotas()
    public let deletes = DeleteClaims()
    private let ledger: Mutex<TenantLedger> = Mutex(TenantLedger())
    /// Spares each request the locks while there are no limits.
    private let hasLimits: Atomic<Bool> = Atomic(false)
    private let refusals: CounterFamily
    private let pace: LinePace = LinePace(lines: 5, every: .seconds(5))
    private let log: Log

    public init(_ limits: TenantLimits, _ registry: MetricsRegistry, _ log: Log) {
        self.log = log
        let labels: [String] = ["subject", "limit"]
        refusals = registry.counters(
            "quorate_server_limit_refusals_total", "Requests and watchers that a limit of a user or prefix refused.",
            labels: labels)
        registry.gauges("quorate_server_limit", "Each configured limit of a user or prefix.", labels: labels) { [self] in
            uses.map { ([$0.subject, $0.kind.rawValue], Double($0.limit)) }
        }
        registry.gauges("quorate_server_limit_used", "How much of that limit is used at this member.", labels: labels) { [self] in
            uses.compactMap { use in use.used.map { ([use.subject, use.kind.rawValue], $0) } }
        }
        configure(limits)
    }

    public var isOn: Bool { hasLimits.load(ordering: .relaxed) }

    public func configure(_ limits: TenantLimits) {
        ledger.withLock { $0.configure(limits) }
        quotas.configure(limits.prefixes)
        hasLimits.store(!limits.isEmpty, ordering: .relaxed)
    }

    public var uses: [LimitUse] { isOn ? quotas.uses + ledger.withLock { $0 }.uses(now: SystemClock.now()) : [] }

    public func forgetIdleTenants() { ledger.withLock { $0.forgetIdle(now: SystemClock.now()) } }

    /// - Parameter tenant: becomes the one that ``endWait(of:holding:)`` needs.
    public func admit(_ demand: Demand, from tenant: inout Tenant) -> TenantLedger.Decision {
        ledger.withLock { ledger in
            let now: Instant = SystemClock.now()
            tenant = ledger.open(tenant, now: now)
            return ledger.admit(demand, from: tenant, now: now)
        }
    }

    public func limitsWrites(of tenant: Tenant) -> Bool { ledger.withLock { $0.limitsWrites(of: tenant) } }

    public func charge(writtenBytes: Int, to tenant: Tenant) {
        let now: Instant = SystemClock.now()
        ledger.withLock { $0.charge(writtenBytes: writtenBytes, to: $0.open(tenant, now: now), now: now) }
    }

    public func admit(padding: Int, from tenant: Tenant) -> Bool {
        let now: Instant = SystemClock.now()
        return ledger.withLock { $0.admit(padding: padding, from: $0.open(tenant, now: now), now: now) }
    }

    public func endWait(of tenant: Tenant, holding size: Int) { ledger.withLock { $0.endWait(of: tenant, holding: size) } }

    /// Watchers are also counted without limits, because a reload may bring some.
    /// - Parameter tenant: becomes the one that ``removeWatchers(_:of:)`` needs.
    public func addWatcher(of tenant: inout Tenant) -> LimitUse? {
        ledger.withLock { ledger in
            tenant = ledger.open(tenant, now: SystemClock.now())
            return ledger.addWatcher(of: tenant)
        }
    }

    public func removeWatchers(_ count: Int, of tenant: Tenant) { ledger.withLock { $0.removeWatchers(count, of: tenant) } }

    /// Counts and logs a refusal, and returns the message for the client.
    public func refusal(for exceeded: LimitUse, of tenant: Tenant) -> String {
        refusals.labelled(exceeded.subject, exceeded.kind.rawValue).increment()
        if let repeated = pace.next() {
            log.warn(
                "refused a request that exceeds a limit",
                [
                    "user": .string(tenant.name), "subject": .string(exceeded.subject), "limit": .string(exceeded.kind.rawValue),
                    "value": .string(exceeded.kind.text(exceeded.limit)), "repeated": .uint(repeated),
                ])
        }
        return exceeded.refusal
    }
}
