import ClusterAccess
import CommandLine
import Glibc
import Host
import LinuxHost
import Synchronization
import Telemetry

/// What the service does on threads of their own, because changes must not wait for it: full backups, sending to a bucket, the claim, the
/// cluster record, and polling users and roles.
final class BackupWorkers: Sendable {
    private struct State {
        var isMakingFull = false
        var outcome: Result<BackupManifest, CommandFailure>?
        /// Whose backups are claimed, and whether this host makes them; nil before that is known.
        var cluster: String?
        var isOnDuty: Bool?
        var authState: (fingerprint: String, time: Int64)?
        var wantsAuthState = false
        /// What the destination has to hold; nil while nothing is restorable.
        var expected: BackupInventory?
        /// The last listing lacked a part of this.
        var suspected: BackupInventory?
        var sizes = BackupSizeCheck()
    }

    private let settings: BackupSettings
    private let standing: BackupStanding
    private let state = Mutex(State())
    private let authStateWanted = WakeSignal()

    /// Microseconds between two looks for work that is about to come, and for work that is rare. Seconds after work that failed.
    private static let rest: UInt32 = 200_000
    private static let longRest: UInt32 = 1_000_000
    private static let restAfterFailure: UInt32 = 5

    init(_ settings: BackupSettings, _ standing: BackupStanding) {
        self.settings = settings
        self.standing = standing
        if settings.bucket != nil { keep(.bucket) { [self] (call) throws(CommandFailure) in try send(call) } }
        if settings.isShared { keep(.claim) { [self] (call) throws(CommandFailure) in try claim(call) } }
        if settings.pki != nil || settings.storesAuthorities {
            keep(.record) { [self] (call) throws(CommandFailure) in try storeRecords(call) }
        }
        keep(.listing) { [self] (call) throws(CommandFailure) in try checkDestination(call) }
        keep(.users) { [self] (call) throws(CommandFailure) in try pollUsers(call) }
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
            while standing.read(\.written) == written { standing.writtenSignal.wait(nil) }
        }
    }

    // MARK: The claim

    /// nil before the claim was read. While it cannot be read the last answer holds: nobody else can write it either.
    func isOnDuty(for cluster: String) -> Bool? {
        state.withLock { state in
            if state.cluster != cluster { (state.cluster, state.isOnDuty) = (cluster, nil) }
            return settings.isShared ? state.isOnDuty : true
        }
    }

    private func claim(_ call: BackupCall) throws(CommandFailure) {
        while state.withLock({ $0.cluster == nil }) { usleep(Self.rest) }
        guard let cluster = state.withLock({ $0.cluster }) else { return }
        let claims = BackupClaims(call, call.collection(of: cluster), warn: standing.warn)
        while state.withLock({ $0.cluster == cluster }) {
            if standing.read(\.mayHoldClaim) { apply(try claims.renew(), to: cluster) }
            usleep(Self.longRest)
        }
    }

    private func apply(_ decision: BackupDuty.Decision, to cluster: String) {
        var (isOnDuty, problem): (Bool?, String?) = (false, nil)
        switch decision {
        case .work: isOnDuty = true
        case .standBy: break
        case .unclaimed: isOnDuty = nil
        case .overdue(let host):
            problem = "no host is known to make backups: \(host) has not renewed its claim, and this host is waiting to take over"
        }
        let isNews: Bool = state.withLock { $0.cluster == cluster && exchange(&$0.isOnDuty, with: isOnDuty) != isOnDuty }
        standing.report(problem, of: .claim)
        standing.change { $0.standsBy = decision == .standBy }
        if isNews { standing.serviceSignal.wake() }
    }

    // MARK: The cluster record

    /// A host that stands by does this too, because a revocation is first known on the host where it was made.
    private func storeRecords(_ call: BackupCall) throws(CommandFailure) {
        var stored: [Int64] = []
        while true {
            // Every file in pki-dir is replaced by a rename, which changes the directory.
            var directory: stat = stat()
            stat(settings.pki?.path ?? "", &directory)
            let cluster: String? = state.withLock { $0.cluster }
            let isActive: Bool = !standing.read(\.standsBy)
            let version: [Int64] = [
                directory.st_mtim.tv_sec, directory.st_mtim.tv_nsec, cluster.hashValue, time(nil) / 21_600, isActive ? 1 : 0,
            ]
            .map(Int64.init)
            if let cluster, version != stored {
                let isComplete: Bool = try call.storeRecord(of: cluster, takesBackups: isActive)
                standing.report(nil, of: .record)
                if isComplete { stored = version } else { sleep(Self.restAfterFailure) }
            }
            usleep(cluster == nil ? Self.rest : Self.longRest)
        }
    }

    // MARK: The destination

    /// Returns, once, what a listing has found to be incomplete.
    func expect(_ inventory: BackupInventory?) -> BackupInventory? {
        state.withLock { state in
            state.expected = inventory
            // Retention may delete a backup as soon as there is a newer one.
            return state.suspected.take().flatMap { $0.full == inventory?.full ? $0 : nil }
        }
    }

    /// What is missing or has the wrong size; nil if nothing is.
    func loss(of inventory: BackupInventory, among names: [String], _ call: BackupCall) throws(CommandFailure) -> String? {
        if let missing = inventory.loss(among: names) { return missing }
        let full: BackupManifest = inventory.full
        guard let size = try call.storage.size(of: full.fileName, of: full.cluster) else { return nil }
        return state.withLock { $0.sizes.problem(with: full, size: size) }
    }

    private func checkDestination(_ call: BackupCall) throws(CommandFailure) {
        let isBucket: Bool = settings.bucket != nil
        // The service has just listed the destination, unless this is another attempt.
        let pause: Int64 = BackupInventory.pause(afterListing: 0, isBucket: isBucket)
        var due: Instant = SystemClock.now() + .seconds(standing.read { $0.problems[.listing] } == nil ? pause : 0)
        while true {
            if settings.interval == .zero, state.withLock({ $0.isMakingFull }) { testDisk() }
            if let expected = state.withLock({ $0.expected }), SystemClock.now() >= due {
                let names: [String] = try call.storage.names(of: expected.full.cluster)
                if try loss(of: expected, among: names, call) != nil { state.withLock { $0.suspected = expected } }
                due = SystemClock.now() + .seconds(BackupInventory.pause(afterListing: names.count, isBucket: isBucket))
            }
            standing.report(nil, of: .listing)
            sleep(Self.restAfterFailure)
        }
    }

    /// Without changes to store, nothing else would distinguish a long full backup from one that hangs.
    private func testDisk() {
        standing.change { $0.progress.setTestingDisk(true, now: SystemClock.now()) }
        utimes(settings.spool, nil)
        try? LinuxDisk().syncDirectory(settings.spool)
        standing.change { $0.progress.setTestingDisk(false, now: SystemClock.now()) }
    }

    // MARK: Users and roles

    /// Returns each poll's result once. Polls go on only while they are asked for, so a host on standby sends no requests.
    func takeAuthState() -> (fingerprint: String, time: Int64)? {
        state.withLock { state in
            if !exchange(&state.wantsAuthState, with: true) { authStateWanted.wake() }
            return state.authState.take()
        }
    }

    private func pollUsers(_ call: BackupCall) throws(CommandFailure) {
        standing.report(nil, of: .users)
        let interval = settings.interval > .zero ? min(max(settings.interval, .seconds(1)), .seconds(60)) : .seconds(60)
        while true {
            while !state.withLock({ $0.wantsAuthState }) { authStateWanted.wait(nil) }
            let (client, start) = (try call.run.cluster(), ContinuousClock.now)
            // The recording reports a cluster that does not answer.
            let found = try? AuthState(of: client)
            let polled = found.map { ($0.fingerprint, Int64(time(nil))) }
            state.withLock { ($0.authState, $0.wantsAuthState) = (polled, false) }
            // With etcd 3.4 this takes a Raft entry for each user and role: spend a tenth of the time on it at most.
            client.sleep(max(interval, (ContinuousClock.now - start) * 10))
        }
    }

    // MARK: Full backups

    /// One is being made, or its outcome has not been taken yet.
    var isBusyWithFull: Bool { state.withLock { $0.isMakingFull || $0.outcome != nil } }

    /// How the last one has ended, once.
    func takeOutcome() -> Result<BackupManifest, CommandFailure>? { state.withLock { $0.outcome.take() } }

    /// Nothing happens while one is being made.
    func beginFull(of cluster: String, in timeline: Int64, reason: String) {
        guard state.withLock({ !$0.isMakingFull && $0.outcome == nil }) else { return }
        state.withLock { $0.isMakingFull = true }
        standing.log.info("making a full backup", ["reason": .string(reason)])
        DaemonThread.start("backup-full") { [self] in
            SnapshotDownload.giveWay()
            do throws(CommandFailure) {
                let call = try BackupCall(settings, warn: standing.warn)
                let outcome = makeFull(call, in: timeline)
                state.withLock { $0.outcome = outcome }
                defer { try? call.run.finish() }
                // Also after a failure, which may be for want of room.
                if let outcome { prune(call, cluster, trusting: try? outcome.get()) }
            } catch { state.withLock { $0.outcome = .failure(error) } }
            state.withLock { $0.isMakingFull = false }
        }.detach()
    }

    /// nil after waiting for `backup create`. The service asks again at once, if its timeline is still the cluster's.
    private func makeFull(_ call: BackupCall, in timeline: Int64) -> Result<BackupManifest, CommandFailure>? {
        let isDue = Int64(time(nil)) - BackupRehearsal.last(in: settings.spool) >= BackupRehearsal.interval
        do throws(CommandFailure) {
            let made = try FullBackup(call).attempt(timeline: timeline, rehearses: isDue) { [standing] in
                standing.report($0, of: .full)
            }
            if made == nil { standing.report(nil, of: .full) }
            return made.map { .success($0) }
        } catch { return .failure(error) }
    }

    /// A key without the right to delete is a way to keep backups safe from this host.
    private func prune(_ call: BackupCall, _ cluster: String, trusting made: BackupManifest?) {
        do throws(CommandFailure) {
            let (collection, owner): (BackupCollection, BackupOwner) = (
                call.collection(of: cluster), try BackupOwner(queriedBy: call)
            )
            guard owner.cluster == cluster else { return }
            let contents: BackupCollection.Contents = try collection.contents()
            let ownership: HistoryOwnership = owner.ownership(collection, contents, current: made?.timeline)
            if let warning = ownership.warning { standing.warn(warning) }
            try collection.remove(
                try collection.expired(
                    among: contents.keeping(ownership.owns), by: settings.retention, now: Int64(time(nil)), trusting: made,
                    standing.warn))
        } catch { standing.log.warn("failed to remove expired backups", ["error": .string(error.description)]) }
    }
}
