import Configuration
import EtcdAPI

/// Decides whether a write fits the quotas of its prefixes. A write that this member has admitted counts from then on, until the
/// totals include it.
struct QuotaLedger: Sendable {
    /// While the totals lag, further writes are added to the last entry.
    private static let mostSettled: Int = 256

    private(set) var prefixes: [[UInt8]] = []
    /// nil until the prefixes have been measured, and nothing is refused until then.
    private(set) var totals: PrefixTotals?
    /// Grows when the prefixes change, which makes their earlier positions meaningless.
    private(set) var edition: Int = 0
    private var limits: [Amount] = []
    private var reserved: [Amount] = []
    /// Writes that are over, with a revision that includes them. The oldest first.
    private var settled: [(revision: Int64, growth: Growth)] = []

    mutating func configure(_ quotas: [String: TenantLimits.Values]) {
        let sorted: [(prefix: [UInt8], limit: Amount)] = quotas.sorted { $0.key < $1.key }.map {
            (Array($0.utf8), Amount(bytes: $1[.bytes] ?? TenantLimits.unlimited, keys: $1[.keys] ?? TenantLimits.unlimited))
        }
        limits = sorted.map(\.limit)
        guard sorted.map(\.prefix) != prefixes else { return }
        (prefixes, totals, reserved, settled) = (sorted.map(\.prefix), nil, sorted.map { _ in Amount() }, [])
        edition += 1
    }

    mutating func update(_ measured: PrefixTotals) {
        guard measured.prefixes == prefixes else { return }
        if let totals, (totals.generation, totals.revision) >= (measured.generation, measured.revision) { return }
        // The revisions of a store that was replaced say nothing about the new one.
        let isReplaced: Bool = totals.map { $0.generation != measured.generation } ?? false
        totals = measured
        release(through: isReplaced ? .max : measured.revision)
    }

    /// Returns the limit that the write would exceed, or else counts it until ``settle(_:at:)``.
    mutating func reserve(_ growth: Growth) -> LimitUse? {
        for (position, more) in growth.sorted(by: { $0.key < $1.key }) {
            guard var amount = totals?.amounts[position] else { break }
            amount.add(reserved[position])
            amount.add(more)
            if more.keys > 0, amount.keys > limits[position].keys { return use(.keys, at: position) }
            if more.bytes > 0, amount.bytes > limits[position].bytes { return use(.bytes, at: position) }
        }
        for (position, more) in growth { reserved[position].add(more) }
        return nil
    }

    /// The write has been applied by this revision, or has failed.
    mutating func settle(_ growth: Growth, at revision: Int64) {
        var entry: (revision: Int64, growth: Growth) = (revision, growth)
        if settled.count >= Self.mostSettled, let last = settled.popLast() {
            entry.revision = max(revision, last.revision)
            for (position, more) in last.growth { entry.growth[position, default: Amount()].add(more) }
        }
        settled.append(entry)
        if let totals { release(through: totals.revision) }
    }

    private mutating func release(through revision: Int64) {
        for entry in settled where entry.revision <= revision {
            for (position, more) in entry.growth { reserved[position].add(more, times: -1) }
        }
        settled.removeAll { $0.revision <= revision }
    }

    var uses: [LimitUse] {
        prefixes.indices.flatMap { [use(.bytes, at: $0), use(.keys, at: $0)] }.filter { $0.limit != TenantLimits.unlimited }
    }

    private func use(_ kind: TenantLimits.Kind, at position: Int) -> LimitUse {
        let part: (Amount) -> Int = kind == .keys ? \.keys : \.bytes
        return LimitUse(
            subject: KeyText.escaped(prefixes[position]), kind: kind, limit: part(limits[position]),
            used: totals.map { Double(part($0.amounts[position])) })
    }
}
