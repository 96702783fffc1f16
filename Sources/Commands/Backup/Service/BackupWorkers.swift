import Glibc
import LinuxHost
import Synchronization
import Telemetry

/// What the service does on threads of their own, because changes must not wait for it: full backups, sending to a bucket, and the claim.
final class BackupWorkers: Sendable {
    private struct State {
        var isMakingFull = false
        var outcome: Result<BackupManifest, CommandFailure>?
        /// Whose backups are claimed, and whether this host makes them; nil before that is known.
        var cluster: String?
        var isOnDuty: Bool?
    }

    private let settings: BackupSettings
    private let standing: BackupStanding
    private let state = Mutex(State())

    /// Microseconds between two looks for work, and seconds after work that failed.
    private static let rest: UInt32 = 200_000
    private static let restAfterFailure: UInt32 = 5

    init(_ settings: BackupSettings, _ standing: BackupStanding) {
        self.settings = settings
        self.standing = standing
        if settings.bucket != nil { keep(.bucket) { [self] (call) throws(CommandFailure) in try send(call) } }
        if settings.isShared { keep(.claim) { [self] (call) throws(CommandFailure) in try claim(call) } }
    }

    /// Begins the work again whenever it fails. That a bucket makes it wait is told at once, as giving up takes minutes.
    private func keep(_ part: BackupStanding.Part, _ work: @escaping @Sendable (BackupCall) throws(CommandFailure) -> Void) {
        DaemonThread.start("backup-\(part)") { [self] in while true { attempt(part, work) } }.detach()
    }

    /// Not inlined: Swift 6.3's optimizer never ends on this within a loop that has no way out.
    @inline(never)
    private func attempt(_ part: BackupStanding.Part, _ work: (BackupCall) throws(CommandFailure) -> Void) {
        do throws(CommandFailure) {
            let call = try BackupCall(settings) { [standing] in standing.report($0, of: part) }
            defer { try? call.run.finish() }
            try work(call)
        } catch {
            standing.report(error.description, of: part)
            sleep(Self.restAfterFailure)
        }
    }

    private func send(_ call: BackupCall) throws(CommandFailure) {
        while true {
            let written = standing.read(\.written)
            try (call.storage as? SpooledStorage)?.send()
            standing.change { $0.stored = written }
            standing.report(nil, of: .bucket)
            while standing.read(\.written) == written { usleep(Self.rest) }
        }
    }

    // MARK: The claim

    /// nil before the claim was read. While it cannot be read the last answer holds: nobody else can write it either.
    func isOnDuty(for cluster: String) -> Bool? {
        guard settings.isShared else { return true }
        return state.withLock { state in
            if state.cluster != cluster { (state.cluster, state.isOnDuty) = (cluster, nil) }
            return state.isOnDuty
        }
    }

    private func claim(_ call: BackupCall) throws(CommandFailure) {
        while state.withLock({ $0.cluster == nil }) { usleep(Self.rest) }
        guard let cluster = state.withLock({ $0.cluster }) else { return }
        let claims = BackupClaims(call, call.collection(of: cluster))
        while state.withLock({ $0.cluster == cluster }) {
            // A host that is cut off from the cluster, or has no room, lets its claim run out.
            if standing.read({ $0.problems[.cluster] == nil && $0.problems[.changes] == nil }) {
                let works = try claims.renew()
                state.withLock { if $0.cluster == cluster { $0.isOnDuty = works } }
                standing.report(nil, of: .claim)
            }
            usleep(Self.rest)
        }
    }

    // MARK: Full backups

    /// How the last one has ended, once.
    func takeOutcome() -> Result<BackupManifest, CommandFailure>? { state.withLock { $0.outcome.take() } }

    /// Nothing happens while one is being made.
    func beginFull(of cluster: String, in timeline: Int64, reason: String) {
        guard state.withLock({ !$0.isMakingFull && $0.outcome == nil }) else { return }
        state.withLock { $0.isMakingFull = true }
        standing.log.info("making a full backup", ["reason": .string(reason)])
        DaemonThread.start("backup-full") { [self] in
            FullBackup.giveWay()
            do throws(CommandFailure) {
                let call = try BackupCall(settings, warn: standing.warn)
                let outcome = Result { () throws(CommandFailure) in try makeFull(call, in: timeline) }
                state.withLock { $0.outcome = outcome }
                try? call.run.finish()
                // Also after a failure, which may be for want of room.
                prune(call.collection(of: cluster), trusting: try? outcome.get())
            } catch { state.withLock { $0.outcome = .failure(error) } }
            state.withLock { $0.isMakingFull = false }
        }.detach()
    }

    private func makeFull(_ call: BackupCall, in timeline: Int64) throws(CommandFailure) -> BackupManifest {
        let isDue = Int64(time(nil)) - BackupRehearsal.last(in: settings.spool) >= BackupRehearsal.interval
        return try FullBackup(call).make(timeline: timeline, rehearses: isDue)
    }

    /// A key without the right to delete is a way to keep backups safe from this host.
    private func prune(_ collection: BackupCollection, trusting made: BackupManifest?) {
        do throws(CommandFailure) {
            try collection.remove(
                try collection.expired(by: settings.retention, now: Int64(time(nil)), trusting: made, standing.warn))
        } catch { standing.log.warn("old backups cannot be removed", ["error": .string(error.description)]) }
    }
}
