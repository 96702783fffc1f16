import EtcdAPI

/// A state in the backups. A revision alone is ambiguous, because a restored cluster may reuse it.
struct HistoryPosition: Equatable {
    /// An index into the scanned timelines.
    var timeline: Int
    var revision: Int64
}

/// When something happened, as exactly as the backups show it.
struct HistorySpan: Equatable {
    /// The last state that is known to precede it.
    let before: HistoryPosition
    var lastRevision: Int64
    /// In seconds of the Unix epoch.
    let earliest: Int64
    var latest: Int64
    /// It was found by comparison with a full backup, so it happened somewhere in the span.
    var isInferred: Bool = false
}

enum HistoryEvent {
    /// The history begins with this backup, or continues with it after a gap.
    case backup(BackupManifest, keys: Int)
    case put(KeyValue, HistorySpan)
    /// The keys that one revision or one gap has deleted.
    case deleted([DeletedKey], HistorySpan)
    case gap(ClosedRange<Int64>)
}
