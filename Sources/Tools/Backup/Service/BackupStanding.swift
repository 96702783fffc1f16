import CommandLine
import Daemon
import LinuxHost
import Synchronization
import Telemetry

/// How backups do: what the service knows, and its pages and systemd tell.
final class BackupStanding: Sendable {
    /// What may fail by itself. The success of one says nothing about another.
    enum Part: CaseIterable { case changes, cluster, bucket, progress, claim, full, loss, listing, users, record }

    struct Facts {
        var newest: BackupManifest?
        /// Until the destination has been listed, it is not known whether there is a backup.
        var isListed: Bool = false
        /// How far changes are on this host's disk, and how far in the place of backups.
        var written: BackupTimeline.Head?
        var stored: BackupTimeline.Head?
        /// There is a full backup before those changes.
        var isRestorable = false
        /// When a full backup was last found to be stored whole.
        var verified: Int64 = 0
        /// When a full backup was last restored and opened as a member opens it.
        var rehearsed: Int64 = 0
        /// When the stored changes last broke off.
        var lastGap: Int64 = 0
        /// Another host makes the backups: it has renewed its claim in time.
        var standsBy = false
        /// The only endpoint is a learner, which serves neither snapshots nor watches.
        var awaitsPromotion: Bool = false
        var isStopping = false
        var progress = BackupProgress(interval: .zero)
        var problems: [Part: String] = [:]

        var problem: String? { Part.allCases.lazy.compactMap { problems[$0] }.first }
        /// A host that stores nothing restorable lets its claim run out, so that another takes over.
        var mayHoldClaim: Bool {
            !awaitsPromotion && problems[.cluster] == nil && problems[.changes] == nil && (isRestorable || problems[.full] == nil)
                && (problems[.progress] == nil || !progress.isHung(now: SystemClock.now()))
        }
        /// The newest revision that can be gone back to, and when that was all there was.
        fileprivate(set) var storedRevision: Int64 = 0
        fileprivate(set) var storedAt: Int64 = 0

        /// One line for people.
        var line: String {
            if let problem {
                return "FAILED: \(problem)"
                    + (newest.map { "; newest full backup \($0.id)" } ?? (isListed ? "; there is no backup" : ""))
            }
            if standsBy { return "another host makes the backups" }
            if awaitsPromotion { return "waiting until the member is promoted to voter" }
            guard let newest else { return "making the first full backup" }
            let changes = storedAt > 0 ? ", changes up to revision \(storedRevision) at \(TimeText.text(storedAt))" : ""
            return "newest full backup \(newest.id)\(changes)"
        }
    }

    private let facts = Mutex(Facts())
    private let isReady = Atomic(false)
    /// Woken when changes have been written to this host's disk.
    let writtenSignal = WakeSignal()
    /// Woken when the service's main thread may stop waiting.
    let serviceSignal = WakeSignal()
    let registry = MetricsRegistry()
    let log: Log

    /// - Parameter now: seconds of the Unix epoch.
    init(_ log: Log, now: @escaping @Sendable () -> Int64) {
        self.log = log
        func age(_ name: String, _ help: String, _ time: @escaping @Sendable (Facts) -> Int64) {
            registry.gauge("quorate_backup_" + name, help) { [self] in
                let time = read(time)
                return time == 0 ? .infinity : Double(max(0, now() - time))
            }
        }
        age("last_success_age_seconds", "Seconds since the newest full backup started; +Inf if there is none.") {
            $0.newest?.time ?? 0
        }
        age("last_change_age_seconds", "Seconds since the stored changes were last up to date; +Inf if never.") { $0.storedAt }
        age("last_verification_age_seconds", "Seconds since a full backup was last verified; +Inf if never.") {
            $0.verified
        }
        age("last_rehearsal_age_seconds", "Seconds since the last test restore; +Inf if never.") {
            $0.rehearsed
        }
        age("last_gap_age_seconds", "Seconds since this service found a gap in point-in-time recovery; +Inf if never.") {
            $0.lastGap
        }
        registry.gauge("quorate_backup_stored_revision", "Latest revision available for point-in-time recovery.") { [self] in
            read { Double($0.storedRevision) }
        }
        registry.gauge("quorate_backup_stored_bytes", "Stored size of the newest full backup.") { [self] in
            read { Double($0.newest?.storedBytes ?? 0) }
        }
        registry.gauge("quorate_backup_failed", "Whether backups fail, have stopped, or were deleted.") { [self] in
            read { $0.problem == nil ? 0 : 1 }
        }
        registry.gauge("quorate_backup_stands_by", "Whether this host is on standby while another makes the backups.") { [self] in
            read { $0.standsBy ? 1 : 0 }
        }
    }

    func read<Answer>(_ body: (Facts) -> Answer) -> Answer { facts.withLock { body($0) } }

    /// systemd hears of what is new.
    func change(_ body: (inout Facts) -> Void) {
        facts.withLock { facts in
            let before: Facts = facts
            body(&facts)
            if facts.written != before.written { facts.progress.written(now: SystemClock.now()) }
            if facts.stored != before.stored { facts.progress.stored(now: SystemClock.now()) }
            if facts.written != before.written { writtenSignal.wake() }
            if facts.stored != before.stored || facts.isStopping != before.isStopping { serviceSignal.wake() }
            if facts.isRestorable, let head = facts.stored { (facts.storedRevision, facts.storedAt) = (head.revision, head.time) }
            if facts.line != before.line { NotifySocket.send(NotifyMessage(.status(facts.line))) }
        }
    }

    /// - Parameter problem: nil where that part works.
    func report(_ problem: String?, of part: Part) {
        let before = read { $0.problems[part] }
        guard problem != before else { return }
        change { $0.problems[part] = problem }
        // Some parts are tried several times a second.
        if let problem, before == nil || part == .full { log.error("backup failed", ["error": .string(problem)]) }
        if problem == nil { log.info("backup recovered", ["error": .string(before ?? "")]) }
    }

    /// Ends `systemctl start`; only the first call sends anything.
    func notifyReady() { if !isReady.exchange(true, ordering: .relaxed) { NotifySocket.send(NotifyMessage(.ready)) } }

    func warn(_ text: String) { log.warn("backups need attention", ["reason": .string(text)]) }
}
