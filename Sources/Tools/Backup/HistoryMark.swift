import ClusterAccess
import CommandLine
import EtcdAPI
import EtcdClient
import LinuxHost

/// What a cluster that still has a stored history must say of one revision of it.
enum HistoryMark: Equatable {
    case rows(revision: Int64, sha256: String)
    case backup(BackupManifest)

    enum Evidence {
        case same, different
        /// For example, the cluster has compacted that revision.
        case unknown
    }

    private static let patience = Duration.seconds(10)

    /// Of the last revision among these rows; nil if there are none.
    init?(_ rows: [ChangeSegment.Row]) {
        guard let revision = rows.last?.revision else { return nil }
        let bytes = rows.reversed().prefix { $0.revision == revision }.flatMap { $0.key + $0.value }
        self = .rows(revision: revision, sha256: FileDigest.text(bytes))
    }

    /// Of the newest that a timeline has; nil where nothing may be added to it.
    init?(endOf timeline: BackupTimeline, in collection: BackupCollection, workplace: String) {
        // Files that name no timeline may be of several.
        guard timeline.id != 0, let full = timeline.fulls.last, timeline.missing(after: full) == nil else { return nil }
        // Each key that opens a full backup must open all changes after it.
        guard full.isWritten(with: collection.keys) else { return nil }
        let last = timeline.chain(after: full).last
        guard let range = timeline.changes.last(where: { $0.upperBound == last }) else {
            self = .backup(full)
            return
        }
        let noted = String(decoding: SmallFile.read(Self.path(workplace)) ?? [], as: UTF8.self).split(separator: " ")
        if full.isEncrypted, noted.count == 3, Int64(noted[0]) == timeline.id, let revision = Int64(noted[1]), revision >= last {
            self = .rows(revision: revision, sha256: String(noted[2]))
        } else {
            guard let mark = HistoryMark((try? collection.segment(range, of: timeline.id))?.rows ?? []) else { return nil }
            self = mark
        }
    }

    private static func path(_ workplace: String) -> String { workplace + "/.mark" }

    /// For a host that cannot open its own files. It stays out of them, since a digest confirms a guess at what was encrypted. Where it is
    /// lost, that costs a full backup.
    func note(of timeline: Int64, in workplace: String) {
        guard case .rows(let revision, let sha256) = self else { return }
        _ = SmallFile.write(Array("\(timeline) \(revision) \(sha256)".utf8), to: Self.path(workplace), permissions: 0o600)
    }

    func compare(with client: ClusterClient) throws(CommandFailure) -> Evidence {
        do throws(ClientFailure) {
            let newest = try client.ask(RangeRequest(key: [0], countOnly: true)).header?.revision ?? 0
            switch self {
            case .rows(let revision, _):
                guard revision <= newest else { return .different }
                guard let found = try Self.told(of: revision, by: client) else { return .unknown }
                if found == self { return .same }
                // A compaction at this very revision may have removed some of its deletions.
                return (try? client.ask(RangeRequest(key: [0], revision: max(1, revision - 1), countOnly: true))) == nil
                    ? .unknown : .different
            case .backup(let full):
                // All clusters begin alike.
                guard full.revision > 1 else { return .same }
                guard full.revision <= newest else { return .different }
                switch full.hash.map({
                    HashComparison($0, revision: full.revision, compactRevision: full.compactRevision, client)
                }) {
                case .same?: return .same
                case .different?: return .different
                case .compacted?, .unanswered?, nil: return .unknown
                }
            }
        } catch { throw CommandFailure(error) }
    }

    private static func told(of revision: Int64, by client: ClusterClient) throws(ClientFailure) -> HistoryMark? {
        guard revision > 0, revision < .max else { return nil }
        let request = WatchCreateRequest(key: [0], rangeEnd: [0], startRevision: revision)
        let watch = ResumingWatch(client, request, fragmentsAbove: ChangeRecorder.longestResponse)
        defer { watch.cancel() }
        while let response = try watch.next(within: patience) {
            guard !response.canceled else { return nil }
            guard !response.events.isEmpty else { continue }
            var recorder = ChangeRecorder(cluster: "", after: revision - 1)
            try? recorder.take(response.events.filter { $0.kv?.modRevision == revision }, at: 0)
            return recorder.mark
        }
        guard watch.isEstablished else { throw .unreachable([]) }
        return nil
    }
}
