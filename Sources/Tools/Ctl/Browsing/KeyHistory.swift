import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient

/// Prints the versions of one key as a watch tells them, and knows when it has told all.
///
/// Members of etcd 3.4 and of early 3.5 report progress ahead of events. So a key that exists is followed up to its known revision, and one that
/// does not at least up to a deletion.
struct KeyHistory {
    private let key: [UInt8]
    private let run: Invocation
    private let client: ClusterClient
    private let exists: Bool
    /// No later change is shown.
    private let lastRevision: Int64
    private var shownRevision: Int64 = 0
    private var awaitsDeletion = false

    /// Twice the time after which etcd turns to watches that are behind.
    private static let silence = Duration.milliseconds(200)

    init(_ key: [UInt8], _ run: Invocation) throws(CommandFailure) {
        self.key = key
        self.run = run
        client = try run.cluster()
        let now = try run.ask(RangeRequest(key: key, keysOnly: true))
        exists = !now.kvs.isEmpty
        lastRevision = now.kvs.first?.modRevision ?? now.header?.revision ?? 0
    }

    mutating func show() throws(CommandFailure) {
        var first: Int64 = 1
        while let compacted = try follow(from: first) {
            first = compacted
            run.warn("the history before revision \(compacted) has been compacted")
            // What the key was before the oldest change that is left.
            let before = try run.ask(RangeRequest(key: key, revision: compacted)).kvs.first
            if let before, before.modRevision < compacted { show(before, isDeletion: false) }
            awaitsDeletion = before != nil
            if compacted > lastRevision { return }
        }
    }

    /// Returns the oldest revision there is when the watch began before it.
    private mutating func follow(from first: Int64) throws(CommandFailure) -> Int64? {
        let watch = ResumingWatch(client, WatchCreateRequest(key: key, startRevision: first))
        defer { watch.cancel() }
        var hasWaitedForSearch = false
        while shownRevision < lastRevision {
            guard let response = try next(watch, within: Self.silence) else {
                // A cluster that is gone ends the command, instead of keeping it silent for ever.
                _ = try run.ask(RangeRequest(key: key, serializable: true, countOnly: true))
                guard !exists, !awaitsDeletion else { continue }
                if hasWaitedForSearch { watch.askProgress() } else { hasWaitedForSearch = try waitForSearch() }
                continue
            }
            if response.canceled {
                guard response.compactRevision > 0 else { throw CommandFailure(response.cancelReason) }
                return response.compactRevision
            }
            for event in response.events {
                guard let pair = event.kv, pair.modRevision <= lastRevision else { return nil }
                show(pair, isDeletion: event.type == .delete)
            }
            if response.created || !response.events.isEmpty { hasWaitedForSearch = false }
            if hasWaitedForSearch, (response.header?.revision ?? 0) >= lastRevision { return nil }
        }
        return nil
    }

    /// etcd creates no watch while it searches its history for another. False if it is still at it.
    private func waitForSearch() throws(CommandFailure) -> Bool {
        let other = ResumingWatch(client, WatchCreateRequest(key: key))
        defer { other.cancel() }
        return try next(other, within: client.settings.timeout) != nil
    }

    private func next(_ watch: ResumingWatch, within limit: Duration) throws(CommandFailure) -> WatchResponse? {
        do throws(ClientFailure) { return try watch.next(within: limit) } catch { throw CommandFailure(error) }
    }

    private mutating func show(_ pair: KeyValue, isDeletion: Bool) {
        shownRevision = pair.modRevision
        awaitsDeletion = !isDeletion
        let what = isDeletion ? "DELETE" : "PUT"
        if run.layout == .json { return run.output.line("{\"type\":\"\(what)\",\"kv\":\(GoJSON.text(pair))}") }
        let head = "revision \(pair.modRevision)  version \(pair.version)  \(what)"
        guard !isDeletion else { return run.output.line(head) }
        let lease = pair.lease == 0 ? "" : "  lease \(hexadecimal(UInt64(bitPattern: pair.lease), width: 16))"
        run.output.line(head + "  \(pair.value.count) bytes" + lease)
        if !run.isOn("keys-only") { run.output.line(pair.value) }
    }
}
