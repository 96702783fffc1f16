import Bytes
import CommandLine
import EtcdAPI
import V2API

/// One key that is to become something else.
public struct KeyChange {
    /// As it was when the change was decided on; nil if it was not there.
    public let now: KeyValue?
    /// nil to delete it. A key that hangs on a lease stays on it.
    public let value: [UInt8]?
    public let key: [UInt8]

    public init(now: KeyValue?, value: [UInt8]?, key: [UInt8]) { (self.now, self.value, self.key) = (now, value, key) }

    /// In a transaction.
    fileprivate var size: Int { key.count * 2 + (value?.count ?? 0) }
}

/// Changes many keys, each only if it still is what it was when that was decided: transactions of up to 60 keys, and one by one where somebody
/// else was faster with one of them.
public struct KeyChanges {
    private let run: Invocation
    private let isDryRun: Bool
    private var waiting: [KeyChange] = []
    private var bytes = 0
    private(set) var (added, changed, deleted) = (0, 0, 0)
    /// Keys that were modified concurrently, and so not written.
    public private(set) var conflicts: [[UInt8]] = []
    /// Keys that differ, but were left alone because they exist.
    public private(set) var spared = 0

    /// Within the limits that members have unless they are set otherwise: 128 operations, and a request of 1.5 MiB.
    static let mostKeys = 60
    private static let mostBytes = 1 << 20

    public init(_ run: Invocation) {
        self.run = run
        isDryRun = run.isOn("dry-run")
        if isDryRun { CommandReport.set("differences", .array([])) }
    }

    public mutating func add(_ change: KeyChange) throws(CommandFailure) {
        if isDryRun {
            count(change)
            KeyDifference.report(change.key, from: change.now?.value, to: change.value)
            run.output.keyLine(Array((change.now == nil ? "+ " : change.value == nil ? "- " : "~ ").utf8) + change.key)
            return
        }
        try makeRoom(for: [change])
        waiting.append(change)
        bytes += change.size
    }

    /// They share a transaction if they fit into one.
    public mutating func add(together changes: [KeyChange]) throws(CommandFailure) {
        try makeRoom(for: changes)
        for change in changes { try add(change) }
    }

    private mutating func makeRoom(for changes: [KeyChange]) throws(CommandFailure) {
        if waiting.count + changes.count > Self.mostKeys || changes.reduce(bytes, { $0 + $1.size }) > Self.mostBytes {
            try write()
        }
    }

    /// Adds the changes of a reversion. Returns the number of keys skipped for their lease.
    /// - Parameter selected: the prefixes and keys that it covers.
    public mutating func add(_ reversion: KeyReversion, of selected: [[UInt8]], _ isSelected: ([UInt8]) -> Bool)
        throws(CommandFailure) -> Int
    {
        try run.refuseExpiredDirectories(among: selected.flatMap(V2Records.marks).filter { !isSelected($0) })
        var collision: [UInt8]? = try reversion.collisionWithinSelection()
        for each in selected where collision == nil { collision = try reversion.collision(beside: each, isSelected) }
        if let collision {
            throw CommandFailure(
                "\(GoText.quoted(collision)) would be both a v2 file and a v2 directory, and the file would hide the directory: "
                    + "first delete the one that exists now")
        }
        var (reversion, skipped): (KeyReversion, Int) = (reversion, 0)
        var (permanent, expired): (KeySample, KeySample) = (KeySample(), KeySample())
        while let decisions = try reversion.next() {
            for decision in decisions {
                switch decision {
                case .change(let change): try add(change)
                case .leased: skipped += 1
                case .spared: spared += 1
                case .directoryLosesTTL(let mark): permanent.add(mark)
                case .directoryHadExpired(let mark): expired.add(mark)
                }
            }
        }
        if let names = permanent.text { run.warn("v2 directories come back without their TTL: \(names)") }
        if let names = expired.text { run.warn("v2 directories that had already expired at that time are skipped: \(names)") }
        CommandReport.merge(.fields(["leased": .count(skipped), "kept": .count(spared)]))
        return skipped
    }

    public mutating func finish() throws(CommandFailure) {
        try write()
        CommandReport.merge(
            .fields([
                "added": .count(added), "modified": .count(changed), "deleted": .count(deleted),
                "conflicts": .count(conflicts.count),
            ]))
        run.output.line("\(added) added, \(changed) changed, \(deleted) deleted" + (isDryRun ? " (dry run)" : ""))
        guard !conflicts.isEmpty else { return }
        throw CommandFailure(
            "\(conflicts.count) \(conflicts.count == 1 ? "key was" : "keys were") modified concurrently and skipped")
    }

    private mutating func count(_ change: KeyChange) {
        CommandReport.markChanged()
        if change.value == nil { deleted += 1 } else if change.now == nil { added += 1 } else { changed += 1 }
    }

    /// Writes what has been added so far.
    public mutating func write() throws(CommandFailure) {
        let changes = waiting
        (waiting, bytes) = ([], 0)
        guard !changes.isEmpty else { return }
        if try write(changes) {
            for change in changes { count(change) }
        } else if changes.count == 1 {
            conflicts.append(changes[0].key)
        } else {
            for change in changes { if try write([change]) { count(change) } else { conflicts.append(change.key) } }
        }
    }

    /// False where one of them is not what it was.
    private func write(_ changes: [KeyChange]) throws(CommandFailure) -> Bool {
        var request = TxnRequest()
        for change in changes {
            request.compare.append(
                Compare(target: .mod, key: change.key, targetUnion: .modRevision(change.now?.modRevision ?? 0)))
            request.success.append(
                RequestOp(
                    request: change.value.map {
                        .requestPut(PutRequest(key: change.key, value: $0, lease: change.now?.lease ?? 0))
                    }
                        ?? .requestDeleteRange(DeleteRangeRequest(key: change.key))))
        }
        return try run.ask(request).succeeded
    }
}
