import Bytes
import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient

/// What `du` reports of a cluster besides its live keys. A part that the user may not read, or that etcd lacks, is left out.
struct DatabaseUsage {
    /// As the quota counts a lease.
    private static let leaseBytes: Int64 = 64
    private static let patience: Duration = .seconds(2)

    private var status: StatusResponse?
    private var leases: Int?
    private let liveBytes: Int64
    private let limits: [JSON]

    /// The size of the database is compared only with all keys.
    init(_ client: ClusterClient, prefix: [UInt8], liveBytes: Int) {
        self.liveBytes = Int64(liveBytes)
        if prefix.isEmpty {
            status = try? client.ask(StatusRequest(), timeout: Self.patience)
            leases = (try? client.ask(LeaseLeasesRequest()))?.leases.count
        }
        let text: String = KeyText.escaped(prefix)
        limits = ActivitySurvey(client, sample: .zero, limit: 0).limits.filter { row in
            guard let subject = row["subject"]?.string, !text.isEmpty else { return true }
            return ReportColumn.isOfPrefix(row) && (subject.hasPrefix(text) || text.hasPrefix(subject))
        }
    }

    private var bytesOfLeases: Int64? { leases.map { Int64($0) * Self.leaseBytes } }

    /// With the unused parts of pages.
    private var historyBytes: Int64? { status.map { max(0, max(0, $0.dbSizeInUse) - liveBytes - (bytesOfLeases ?? 0)) } }

    /// For the object of the total.
    var fields: [JSON.Field] {
        JSON.presentFields([
            "in_use_bytes": status.map { .count($0.dbSizeInUse) }, "history_bytes": historyBytes.map { .count($0) },
            "leases": leases.map { .count($0) }, "limits": limits.isEmpty ? nil : .array(limits),
        ]).object ?? []
    }

    var text: String {
        var text: String = ""
        if let status, let historyBytes {
            let quota: String = status.dbSizeQuota > 0 ? " of " + ByteSize.decimal(status.dbSizeQuota) : ""
            text += "\nThe database uses \(ByteSize.decimal(status.dbSizeInUse))\(quota): \(ByteSize.decimal(liveBytes)) live, "
            text += "\(ByteSize.decimal(historyBytes)) history and page overhead"
            text += leases.map { ", \(ByteSize.decimal(bytesOfLeases ?? 0)) for \($0) \($0 == 1 ? "lease" : "leases")" } ?? ""
            text += ". --history shows whose history it is.\n"
        }
        return text + (limits.isEmpty ? "" : "\n" + ReportColumn.table(ReportColumn.limits, limits))
    }

    /// Visits every version that a cluster still holds: the keys at its last compaction, and then all changes since.
    ///
    /// It watches all keys, because only then does the newest revision show that the history is complete.
    static func forEachVersion(_ run: Invocation, prefix: [UInt8], _ body: (KeyValue) -> Void) throws(CommandFailure) {
        let client: ClusterClient = try run.cluster()
        let newest: Int64 = try run.ask(RangeRequest(key: [0], countOnly: true)).header?.revision ?? 0
        var (start, reached): (Int64, Int64) = (1, 1)
        var watch: ResumingWatch = ResumingWatch(client, WatchCreateRequest(key: [0], rangeEnd: [0], startRevision: start))
        defer { watch.cancel() }
        while reached < newest {
            let next: WatchResponse?
            do throws(ClientFailure) { next = try watch.next(within: max(client.settings.timeout, .seconds(30))) } catch {
                throw CommandFailure(error)
            }
            guard let response = next else { throw CommandFailure("the history stops at revision \(reached) of \(newest)") }
            if response.compactRevision > 0, reached == 1 {
                var keys: ClusterKeys = ClusterKeys(client, prefix: prefix, revision: response.compactRevision)
                while let pair = try keys.next() { body(pair) }
                (start, reached) = (response.compactRevision &+ 1, response.compactRevision)
                watch.cancel()
                watch = ResumingWatch(client, WatchCreateRequest(key: [0], rangeEnd: [0], startRevision: start))
            } else if response.canceled {
                let reason: String = response.compactRevision > 0 ? "it was compacted meanwhile" : "\(response.cancelReason)"
                throw CommandFailure("cannot read the history: \(reason)")
            }
            for pair in response.events.compactMap(\.kv) {
                reached = pair.modRevision
                if pair.key.starts(with: prefix), reached <= newest { body(pair) }
            }
        }
    }
}
