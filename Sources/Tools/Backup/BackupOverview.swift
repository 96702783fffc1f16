import CommandLine
import Glibc

/// What can be restored from a backup location.
public struct BackupOverview: Sendable {
    /// A full backup and the changes that follow it without a gap. Times are in seconds of the Unix epoch.
    public struct Span: Sendable {
        public let id: String
        public let name: String
        public let cluster: String
        /// Empty if the backup does not record it.
        public let clusterName: String
        public let storedBytes: Int
        public let isVerified: Bool
        public let start: Int64
        /// The latest time that is known to be restorable from this backup.
        public let end: Int64
        public let revisions: ClosedRange<Int64>
        /// Changes that were stored and are gone.
        public let missing: ClosedRange<Int64>?
    }

    public let location: String
    /// Oldest first.
    public private(set) var spans: [Span] = []
    /// Names of files that the storage refuses, that are corrupt, or that are from a newer release.
    public private(set) var unreadable: [String] = []

    /// Nil if no location is given and this host has no backups.
    /// - Parameter location: a directory or bucket; nil for the configured one.
    public init?(location: String?) throws(CommandFailure) {
        let words = try CommandWords(location.map { ["--to", $0] } ?? [], of: BackupCommand.restoration)
        let settings = try BackupSettings.read(words, command: BackupCommand.restoration)
        if location == nil, settings.bucket == nil, access(settings.spool, F_OK) != 0 { return nil }
        let call = try BackupCall(settings) { _ in }
        self.location = call.storage.place
        for cluster in try call.storage.clusters() {
            let contents = try call.collection(of: cluster).contents()
            unreadable += contents.unreadable.map(\.name)
            spans += contents.timelines.flatMap { timeline in timeline.fulls.map { Self.span(of: $0, in: timeline) } }
        }
        spans.sort { ($0.start, $0.revisions.lowerBound) < ($1.start, $1.revisions.lowerBound) }
    }

    private static func span(of full: BackupManifest, in timeline: BackupTimeline) -> Span {
        let last = timeline.chain(after: full).last
        // Change files have no time in their names, so only later backups and the head date a revision.
        var times = timeline.fulls.filter { $0.revision <= last }.map(\.taken)
        if let head = timeline.head, head.revision <= last { times.append(head.time) }
        return Span(
            id: full.id, name: full.name, cluster: full.cluster, clusterName: full.source?.name ?? "",
            storedBytes: full.storedBytes, isVerified: full.isVerified,
            start: full.taken, end: times.reduce(full.taken, max), revisions: full.revision...last,
            missing: timeline.missing(after: full))
    }
}
