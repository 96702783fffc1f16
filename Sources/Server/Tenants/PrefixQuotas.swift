import Configuration
import MVCC
import Synchronization

/// A member's ``QuotaLedger``, for all threads. The store is read outside the lock.
public final class PrefixQuotas: Sendable {
    /// How hard a check tries.
    public enum Effort: Sendable {
        /// For an event loop: it reads little, assumes the worst of a transaction, and never refuses.
        case brief
        case thorough

        fileprivate var bytes: Int { self == .brief ? 128 << 10 : 32 << 20 }
    }

    public enum Outcome: Sendable {
        case admitted(Reservation?)
        case refused(LimitUse)
        /// Only after a brief check.
        case undecided
    }

    /// Counts an admitted write against its quotas for as long as it exists.
    public final class Reservation: Sendable {
        private let settle: @Sendable () -> Void

        fileprivate init(_ settle: @escaping @Sendable () -> Void) { self.settle = settle }

        deinit { settle() }
    }

    private let ledger: Mutex<QuotaLedger> = Mutex(QuotaLedger())

    public init() {}

    public func configure(_ quotas: [String: TenantLimits.Values]) { ledger.withLock { $0.configure(quotas) } }

    public var uses: [LimitUse] { ledger.withLock { $0.uses } }

    public func apply(to write: PlannedWrite) -> Bool {
        ledger.withLock { $0.prefixes }.contains { prefix in write.puts.contains { $0.key.starts(with: prefix) } }
    }

    /// What is left to do for the totals to be current; nil if nothing is. Its result goes to ``update(_:)``.
    public func measurement(of view: ReadView) -> PrefixMeasurement? {
        let (prefixes, totals): ([[UInt8]], PrefixTotals?) = ledger.withLock { ($0.prefixes, $0.totals) }
        return prefixes.isEmpty || totals?.isCurrent(in: view) == true ? nil : PrefixMeasurement(prefixes, since: totals, view)
    }

    public func update(_ totals: PrefixTotals) { ledger.withLock { $0.update(totals) } }

    /// - Parameters:
    ///   - reader: of `view`.
    ///   - newestRevision: is called when the reservation ends.
    public func check(
        _ write: PlannedWrite, _ effort: Effort, on view: ReadView, _ reader: inout Reader,
        newestRevision: @escaping @Sendable () -> Int64
    ) throws(StoreError) -> Outcome {
        // A measurement that is too long even for a thorough check is left to the background, and the last totals stand.
        if var measurement = measurement(of: view), measurement.mayFinish(within: Effort.thorough.bytes, reader) {
            if measurement.mayFinish(within: effort.bytes, reader),
                let totals = try measurement.step(bytes: effort.bytes, &reader)
            {
                update(totals)
            } else if effort == .brief {
                return .undecided
            }
        }
        let (prefixes, edition): ([[UInt8]], Int) = ledger.withLock { ($0.prefixes, $0.edition) }
        let changes: Growth =
            try effort == .brief ? write.largestGrowth(of: prefixes, &reader) : write.growth(of: prefixes, on: view, &reader)
        let growth: Growth = changes.filter { $0.value != Amount() }
        guard !growth.isEmpty else { return .admitted(nil) }
        if let exceeded = ledger.withLock({ $0.edition == edition ? $0.reserve(growth) : nil }) {
            return effort == .brief ? .undecided : .refused(exceeded)
        }
        return .admitted(
            Reservation { [self] in
                let revision: Int64 = newestRevision()
                ledger.withLock { if $0.edition == edition { $0.settle(growth, at: revision) } }
            })
    }
}
