import Host

/// When a service of backups makes a full one. A value without clock, cluster or files: it is told what happened and when, in seconds of the
/// Unix epoch.
struct BackupCourse: Equatable {
    private let schedule: BackupSchedule
    /// Hosts with the same schedule do not all begin at once.
    private let delay: Int64
    private(set) var newest: BackupManifest?
    /// Why changes cannot go on behind the newest full backup.
    private var interruption: String?
    /// The fingerprint that was last polled since the newest full backup, if it differs from that backup's.
    private var changedUsers: String?
    private var failures = 0
    private var notBefore = Int64.min

    /// Users and roles are in full backups only, and may change often.
    private static let betweenUsers: Int64 = 3_600
    private static let backoff = Backoff(first: .seconds(30), longest: .seconds(600))

    init(_ schedule: BackupSchedule, delay: Int64, newest: BackupManifest?) {
        self.schedule = schedule
        self.delay = delay
        self.newest = newest
    }

    /// Changes that come now have no full backup before them.
    var isInterrupted: Bool { newest == nil || interruption != nil }

    /// nil while none is due.
    func reasonForFull(at now: Int64) -> String? {
        guard now >= notBefore else { return nil }
        guard let newest else { return "no backup exists yet" }
        if let interruption { return interruption }
        if nextScheduled(after: newest.time) <= now { return "schedule" }
        guard let changedUsers else { return nil }
        // Until then a restore would give a cluster that anyone can use.
        if AuthState.isEnabled(changedUsers) == true, AuthState.isEnabled(newest.authState) == false {
            return "authentication was enabled"
        }
        return newest.time + Self.betweenUsers <= now ? "users or roles have changed" : nil
    }

    /// With a delay of at most a tenth of the time between two backups.
    private func nextScheduled(after time: Int64) -> Int64 {
        guard let next = schedule.next(after: time) else { return .max }
        let gap = (schedule.next(after: next) ?? .max) - next
        return next + min(delay, gap / 10)
    }

    // MARK: What happened

    mutating func made(_ full: BackupManifest) {
        newest = full
        interruption = nil
        changedUsers = nil
        (failures, notBefore) = (0, .min)
    }

    /// It could not be made. The pauses grow.
    mutating func failed(at now: Int64) {
        notBefore = now + Int64(Self.backoff.delay(failures).seconds)
        failures += 1
    }

    mutating func lostChanges(_ reason: String) { interruption = reason }

    /// - Parameter fingerprint: of the cluster's current ``AuthState``.
    mutating func sawUsers(_ fingerprint: String) { changedUsers = fingerprint == newest?.authState ? nil : fingerprint }
}
