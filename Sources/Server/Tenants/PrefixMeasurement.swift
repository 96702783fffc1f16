import EtcdAPI
import MVCC

/// Live keys, and the bytes of their keys and values. As a change it may be negative.
public struct Amount: Equatable, Sendable {
    public var bytes: Int = 0
    public var keys: Int = 0

    public init(bytes: Int = 0, keys: Int = 0) { (self.bytes, self.keys) = (bytes, keys) }

    /// The change when a key's value goes from one length to another; nil stands for an absent key.
    init(keyLength: Int, from old: Int?, to new: Int?) {
        bytes = (new.map { keyLength + $0 } ?? 0) - (old.map { keyLength + $0 } ?? 0)
        keys = (new == nil ? 0 : 1) - (old == nil ? 0 : 1)
    }

    var growth: Amount { Amount(bytes: max(0, bytes), keys: max(0, keys)) }

    mutating func add(_ other: Amount, times factor: Int = 1) {
        bytes += factor * other.bytes
        keys += factor * other.keys
    }
}

/// What each limited prefix holds at one revision.
public struct PrefixTotals: Equatable, Sendable {
    let prefixes: [[UInt8]]
    /// See `ReadView.generation`.
    let generation: UInt64
    var revision: Int64
    var amounts: [Amount]

    func isCurrent(in view: ReadView) -> Bool { generation == view.generation && revision >= view.currentRevision }
}

/// Brings ``PrefixTotals`` up to a view, in steps. It follows the history if that is still there, and otherwise counts anew.
public struct PrefixMeasurement: IncrementalHash {
    /// What a step is charged for a read from the disk.
    private static let diskOperationCost: Int = 16 << 10

    private let view: ReadView
    private var totals: PrefixTotals
    /// The prefix that is being counted, and its last key so far.
    private var counting: (position: Int, after: [UInt8]?)?
    public private(set) var lastDiskOperations: Int = 0

    init(_ prefixes: [[UInt8]], since known: PrefixTotals?, _ view: ReadView) {
        self.view = view
        if let known, known.generation == view.generation, known.revision >= view.compactRevision {
            totals = known
        } else {
            let zeros: [Amount] = prefixes.map { _ in Amount() }
            totals = PrefixTotals(prefixes: prefixes, generation: view.generation, revision: view.currentRevision, amounts: zeros)
            counting = (0, nil)
        }
    }

    private static func range(_ prefix: [UInt8]) -> KeyRange { KeyRange(key: prefix, rangeEnd: prefixRange(prefix).end) }

    /// Whether a step of so many bytes has a chance of finishing.
    func mayFinish(within bytes: Int, _ reader: Reader) -> Bool {
        guard counting != nil else { return view.currentRevision - totals.revision <= bytes / Reader.changeCost }
        return totals.prefixes.reduce(0) { $0 + reader.index.count(Self.range($1), at: totals.revision) } <= bytes
            / Reader.changeCost
    }

    public mutating func step(bytes: Int) throws(StoreError) -> PrefixTotals? {
        var reader: Reader = try view.reader()
        return try step(bytes: bytes, &reader)
    }

    /// - Parameter reader: of the view.
    mutating func step(bytes: Int, _ reader: inout Reader) throws(StoreError) -> PrefixTotals? {
        lastDiskOperations = 0
        var left: Int = bytes
        while let (position, after) = counting {
            guard position < totals.prefixes.count else { return totals }
            var (amount, last): (Amount, [UInt8]?) = (totals.amounts[position], nil)
            lastDiskOperations += try reader.forEachSize(in: Self.range(totals.prefixes[position]), after: after) { key, size in
                amount.add(Amount(keyLength: key.count, from: nil, to: size))
                left -= Reader.changeCost + min(size, Self.diskOperationCost)
                if left <= 0 { last = Array(key) }
                return last == nil
            }
            totals.amounts[position] = amount
            counting = last == nil ? (position + 1, nil) : (position, last)
            if last != nil { return nil }
        }
        let prefixes: [[UInt8]] = totals.prefixes
        var amounts: [Amount] = totals.amounts
        (totals.revision, lastDiskOperations) = try reader.forEachSizeChange(
            after: totals.revision,
            of: { key in
                left -= Reader.changeCost
                return prefixes.contains { key.starts(with: $0) }
            },
            while: { _, operations in left > operations * Self.diskOperationCost },
            { key, old, new in
                for position in prefixes.indices where key.starts(with: prefixes[position]) {
                    amounts[position].add(Amount(keyLength: key.count, from: old, to: new))
                }
            })
        totals.amounts = amounts
        return totals.isCurrent(in: view) ? totals : nil
    }
}
