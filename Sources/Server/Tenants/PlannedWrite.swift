import Bytes
import EtcdAPI
import MVCC
import StateMachine

/// The change of each limited prefix that a write touches, by the prefix's position.
public typealias Growth = [Int: Amount]

/// What a request may put, as far as quotas need to know.
public struct PlannedWrite: Sendable {
    /// Further deleted keys do not offset the puts of their transaction.
    private static let mostCreditedKeys: Int = 10_000
    private static let mostOtherReads: Int = 16

    /// In any branch, except those that keep their value.
    public private(set) var puts: [(key: [UInt8], size: Int)] = []
    /// Keys that are put with `ignore_value`, which writes the old value again.
    public private(set) var rewrittenKeys: [[UInt8]] = []
    public private(set) var transaction: TxnRequest?
    private var deletes: [DeleteRangeRequest] = []
    private var reads: [RangeRequest] = []

    /// - Parameter size: nil with `ignore_value`.
    public init(key: [UInt8], size: Int?) {
        if let size { puts = [(key, size)] } else { rewrittenKeys = [key] }
    }

    public init(_ transaction: TxnRequest) {
        self.transaction = transaction
        collect(transaction)
    }

    private var hasPut: Bool { !puts.isEmpty || !rewrittenKeys.isEmpty }

    /// A conditional delete may read the keys that it deletes or compares, as that of Kubernetes does. It may also read a few other
    /// single keys, as that of the v2 API does.
    public var isDelete: Bool {
        guard !deletes.isEmpty, !hasPut, reads.allSatisfy({ $0.rangeEnd.isEmpty && $0.revision == 0 }) else { return false }
        let compares: [Compare] = transaction?.compare ?? []
        let named: Set<ByteText> = Set(deletes.map { ByteText($0.key) } + compares.map { ByteText($0.key) })
        return reads.count { !named.contains(ByteText($0.key)) } <= (compares.isEmpty ? 0 : Self.mostOtherReads)
    }

    private mutating func collect(_ transaction: TxnRequest) {
        for operation in transaction.success + transaction.failure {
            switch operation.request {
            case .requestPut(let put): put.ignoreValue ? rewrittenKeys.append(put.key) : puts.append((put.key, put.value.count))
            case .requestDeleteRange(let delete): deletes.append(delete)
            case .requestRange(let range): reads.append(range)
            case .requestTxn(let nested): collect(nested)
            case nil: break
            }
        }
    }

    /// An upper bound, whichever branch is taken.
    func largestGrowth(of prefixes: [[UInt8]], _ reader: inout Reader) throws(StoreError) -> Growth {
        var growth: Growth = [:]
        for (key, size) in puts { try Self.add(key, size, to: &growth, prefixes, &reader, \.growth) }
        return growth
    }

    /// What would happen if it were applied to this view. The decoder has limited its depth.
    func growth(of prefixes: [[UInt8]], on view: ReadView, _ reader: inout Reader) throws(StoreError) -> Growth {
        guard let transaction else { return try largestGrowth(of: prefixes, &reader) }
        var sizes: [ByteText: Int?] = [:]
        var creditedKeys: Int = 0
        func run(_ transaction: TxnRequest) throws(StoreError) {
            for operation in try Self.holds(transaction.compare, on: view, &reader) ? transaction.success : transaction.failure {
                switch operation.request {
                case .requestPut(let put): if !put.ignoreValue { sizes[ByteText(put.key)] = put.value.count }
                case .requestDeleteRange(let delete):
                    reader.index.visit(KeyRange(key: delete.key, rangeEnd: delete.rangeEnd), at: view.currentRevision) { key, _ in
                        creditedKeys += 1
                        if creditedKeys <= Self.mostCreditedKeys { sizes.updateValue(nil, forKey: ByteText(Array(key))) }
                        return creditedKeys < Self.mostCreditedKeys
                    }
                case .requestTxn(let nested): try run(nested)
                case .requestRange, nil: break
                }
            }
        }
        try run(transaction)
        var growth: Growth = [:]
        for (key, size) in sizes { try Self.add(key.bytes, size, to: &growth, prefixes, &reader, \.self) }
        return growth.mapValues(\.growth)
    }

    private static func holds(_ compares: [Compare], on view: ReadView, _ reader: inout Reader) throws(StoreError) -> Bool {
        let reply: ApplyReply? = try ReadOnlyTransaction(TxnRequest(compare: compares))?.execute(
            header: ResponseHeader(), on: view, &reader, inlineBytes: .max
        ).reply
        guard case .response(let bytes) = reply else { return true }
        return (try? TxnResponse(decoding: bytes))?.succeeded ?? true
    }

    private static func add(
        _ key: [UInt8], _ size: Int?, to growth: inout Growth, _ prefixes: [[UInt8]], _ reader: inout Reader,
        _ counted: (Amount) -> Amount
    ) throws(StoreError) {
        let positions: [Int] = prefixes.indices.filter { key.starts(with: prefixes[$0]) }
        guard !positions.isEmpty else { return }
        let old: Int? = try key.withBytes { (key) throws(StoreError) in try reader.valueSize(of: key, at: reader.currentRevision)
        }
        for position in positions {
            growth[position, default: Amount()].add(counted(Amount(keyLength: key.count, from: old, to: size)))
        }
    }
}
