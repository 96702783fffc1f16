import Host

/// Notices that work has stopped without an error, as it does on a disk or share that no longer responds.
struct BackupProgress {
    /// How late changes, or a write to the disk, may be.
    private static let patience: Instant.Span = .seconds(30)

    /// nil if no changes are recorded.
    private let interval: Instant.Span?
    /// When changes last reached the destination, or this host went on duty. nil while it is not on duty.
    private var storedAt: Instant?
    /// The same for this host's disk. nil while no recording runs.
    private var writtenAt: Instant?
    private var diskTestedSince: Instant?

    init(interval: Duration) {
        let seconds: Int64 = min(interval.components.seconds, 1 << 30)
        self.interval = interval > .zero ? .seconds(seconds + 1) : nil
    }

    mutating func setOnDuty(_ isOnDuty: Bool, now: Instant) { storedAt = isOnDuty ? storedAt ?? now : nil }
    mutating func setRecording(_ isRecording: Bool, now: Instant) { writtenAt = isRecording ? now : nil }
    mutating func setTestingDisk(_ isTesting: Bool, now: Instant) { diskTestedSince = isTesting ? now : nil }
    mutating func stored(now: Instant) { storedAt = storedAt.map { _ in now } }
    mutating func written(now: Instant) { writtenAt = writtenAt.map { _ in now } }

    func problem(now: Instant) -> String? {
        if isDiskSilent(now) { return "the disk or share for backups does not respond" }
        guard isOverdue(storedAt, now) else { return nil }
        return "changes are no longer being stored: the disk, share or bucket for backups may not respond"
    }

    /// The service itself stands still. A slow bucket is no such case, and a restart would not help with one.
    func isHung(now: Instant) -> Bool { isDiskSilent(now) || isOverdue(writtenAt, now) }

    private func isDiskSilent(_ now: Instant) -> Bool { diskTestedSince.map { now - $0 > Self.patience } ?? false }

    private func isOverdue(_ time: Instant?, _ now: Instant) -> Bool {
        guard let time, let interval else { return false }
        return now > time + interval + Self.patience
    }
}
