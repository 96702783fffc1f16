import CommandLine
import EtcdAPI
import V2API

/// Decides which changes turn the current keys into earlier ones.
///
/// A lease cannot be restored, and a key that has one now is a client's sign of life, so such keys are skipped. A v2 directory
/// with a TTL would count as expired without its leased key, and proxies would delete it. It therefore comes back without the TTL.
public struct KeyReversion {
    /// Returns a key's value, even outside the keys that are reverted; nil if it does not exist.
    public typealias Lookup = ([UInt8]) throws(CommandFailure) -> [UInt8]?

    enum Decision {
        case change(KeyChange)
        /// It differs, but has or had a lease.
        case leased
        /// It differs, but only missing keys are restored.
        case spared
        case directoryLosesTTL([UInt8])
        case directoryHadExpired([UInt8])
    }

    /// A v2 directory that had a TTL, and has none or does not exist now.
    private struct Directory {
        let mark: [UInt8]
        let now: KeyValue?
        let then: KeyValue?
        let hadExpired: Bool
        var hasKeys: Bool = false
        /// Of its own records.
        var changes: [KeyChange] = []
    }

    private(set) var pairs: KeyDifference
    let valueNow: Lookup
    let valueThen: Lookup
    let onlyAdds: Bool
    private let withLeased: Bool
    /// Each contains the next. They are restored only for a key in them, because an empty one may be a lock.
    private var undecided: [Directory] = []
    /// The mark of a v2 directory that has expired since. Its stored keys do not count as existing.
    private var expiredSince: [UInt8]?
    private var decisions: [Decision] = []

    /// - Parameters:
    ///   - onlyAdds: leaves existing keys as they are.
    ///   - withLeased: restores keys that had a lease then, without it.
    public init(
        _ current: any KeySource, _ valueNow: @escaping Lookup, to earlier: any KeySource, _ valueThen: @escaping Lookup,
        onlyAdds: Bool = false, withLeased: Bool = false
    ) {
        pairs = KeyDifference(current, earlier)
        (self.valueNow, self.valueThen, self.onlyAdds, self.withLeased) = (valueNow, valueThen, onlyAdds, withLeased)
    }

    /// A directory's mark is changed before the keys in it. nil at the end.
    mutating func next() throws(CommandFailure) -> [Decision]? {
        while decisions.isEmpty {
            guard let (now, then) = try pairs.next(includingEqual: true), let key = (now ?? then)?.key else {
                leaveDirectories(for: [])
                break
            }
            leaveDirectories(for: key)
            try decide(key, now, then)
        }
        return decisions.isEmpty ? nil : exchange(&decisions, with: [])
    }

    private mutating func decide(_ key: [UInt8], _ now: KeyValue?, _ then: KeyValue?) throws(CommandFailure) {
        let differs: Bool = now?.value != then?.value
        if let last = undecided.indices.last {
            undecided[last].hasKeys = true
            if undecided[last].hadExpired { return decisions += differs ? [.leased] : [] }
        }
        let isLeased: Bool = isLeased(now, then)
        if !isLeased, let directory = try directory(key, now, then) {
            undecided.append(directory)
            if keepsExisting, now != nil, V2Records.isMarkValue(then?.value), !directory.hadExpired { expiredSince = key }
            if !directory.hadExpired, withLeased || then?.value == [] { restoreDirectories() }
            return
        }
        let owner: Int? = undecided.indices.last.flatMap { V2Records.isRecord(key, ofMark: undecided[$0].mark) ? $0 : nil }
        if then != nil, !isLeased, owner == nil { restoreDirectories() }
        guard differs else { return }
        if let now, isKept(now, then) { return decisions += keepsExisting ? [.spared] : [] }
        guard !isLeased else { return decisions.append(.leased) }
        let change: KeyChange = KeyChange(now: now, value: then?.value, key: key)
        if let owner { undecided[owner].changes.append(change) } else { decisions.append(.change(change)) }
    }

    func isLeased(_ now: KeyValue?, _ then: KeyValue?) -> Bool {
        (now?.lease ?? 0) != 0 || !withLeased && (then?.lease ?? 0) != 0
    }

    private func isKept(_ now: KeyValue, _ then: KeyValue?) -> Bool {
        guard keepsExisting else { return V2Records.breaksOrder(now, becoming: then?.value ?? []) }
        // New in-order v2 keys must sort after the restored ones.
        return V2Records.lastInOrder(now.key, then?.value ?? []) ?? 0 <= V2Records.lastInOrder(now.key, now.value) ?? 0
    }

    private var keepsExisting: Bool { onlyAdds && expiredSince == nil }

    /// nil unless the key would mark an expired directory if it were treated like any other.
    private func directory(_ key: [UInt8], _ now: KeyValue?, _ then: KeyValue?) throws(CommandFailure) -> Directory? {
        guard V2Records.isExpiringMark(key, (keepsExisting ? now ?? then : then)?.value) else { return nil }
        let attributes: [UInt8] = V2Records.attributes(ofMark: key)
        var hadExpired: Bool = false
        if V2Records.isExpiringMark(key, then?.value) { hadExpired = try valueThen(attributes) == nil }
        if !hadExpired, V2Records.isExpiringMark(key, now?.value), try valueNow(attributes) != nil { return nil }
        return Directory(mark: key, now: now, then: then, hadExpired: hadExpired)
    }

    private mutating func restoreDirectories() {
        for directory in exchange(&undecided, with: []) {
            if directory.now?.value != [] {
                decisions.append(.change(KeyChange(now: directory.now, value: [], key: directory.mark)))
                if V2Records.isExpiringMark(directory.mark, directory.then?.value) {
                    decisions.append(.directoryLosesTTL(directory.mark))
                }
            }
            decisions += directory.changes.map(Decision.change)
        }
    }

    private mutating func leaveDirectories(for key: [UInt8]) {
        if let mark = expiredSince, !key.starts(with: mark) { expiredSince = nil }
        while let directory = undecided.last, !key.starts(with: directory.mark) {
            undecided.removeLast()
            if directory.hadExpired, directory.hasKeys { decisions.append(.directoryHadExpired(directory.mark)) }
            decisions += directory.changes.map { _ in .leased }
            guard directory.now?.value != directory.then?.value else { continue }
            // Nothing shows that this key belongs to the v2 API, and no other key depends on it.
            let isOrdinary: Bool = directory.hadExpired && !directory.hasKeys && undecided.isEmpty && directory.now?.value != []
            decisions.append(
                isOrdinary ? .change(KeyChange(now: directory.now, value: directory.then?.value, key: directory.mark)) : .leased)
        }
    }
}
